// HTTP handlers under test.

import { type Call, targetOf } from "../call.js";
import type { Effect, RejectionRecord, Target } from "../contract.js";
import type { Registered } from "../functions.js";
import { TICKET } from "../platform/http/hand-over.js";
import type { HttpContext } from "../platform/http/context.js";
import { functionsOf } from "../platform/http/handler.js";
import type { App } from "../platform/http/respond.js";
import { httpStatusOf } from "../platform/http/status.js";
import { HandlerRequest, HandlerResponse, headerOf, RequestHeaders } from "../platform/http/wire.js";
import { joined } from "../platform/web/idl.js";
import { NULL_BODY } from "../platform/web/statuses.js";
import { fromCodes } from "../platform/web/utf8.js";
import { Code, fromRecord } from "../rejection.js";
import type { Claims } from "../user-call.js";
import { StubbedScenario } from "./actions.js";

const BODY_MAX_BYTES_DEFAULT = 16 * 1024 * 1024;

/** An app, or the result of `http`, with stand-ins for the functions that it calls. Of the options of `http`, only `bodyMaxBytes` applies. */
export function httpScenario<Env = HttpContext>(app: App<Env> | Registered): HttpScenario {
  return new HttpScenario(functionsOf(app as App | Registered)[0]!);
}

interface HandOver {
  claims: Claims;
  call: Target;
}

/** What `handedOver` is after `ctx.handOver(claims, call)`. */
export function handOver<R extends object>(claims: Claims, call: Call<R>): HandOver {
  return { claims, call: targetOf(call) };
}

export class HttpScenario extends StubbedScenario {
  /** The effects of the last request, also if it has crashed. Compare them with `[effect(call)]`. */
  effects: readonly Effect[] = [];
  /** To what the last response has handed its client, if it has. Compare it with `handOver(claims, call)`. */
  handedOver: HandOver | undefined;
  private clientAddress = "127.0.0.1";

  constructor(private readonly registered: Registered) {
    super();
    if (!registered?.action?.handler) throw new TypeError("httpScenario takes an object with a method fetch, or the result of http(app)");
    this.host.servesHttp = true;
  }

  /** The client's address in the next requests; the default is 127.0.0.1. */
  withClientAddress(address: string): this {
    this.clientAddress = address;
    return this;
  }

  /**
   * Sends a request: `await scenario.fetch("/api/tags")`. Returns when the handler has ended, with its stream and its `waitUntil`.
   * End an endless stream with `leavingAfter`. Throws the error of a crash, and a rejection that has broken the response off.
   */
  async fetch(input: string | URL | Request, init?: RequestInit): Promise<Response> {
    const request = new Request(typeof input === "string" ? new URL(input, "http://localhost") : input, init);
    const { method } = request;
    this.handedOver = undefined;
    const url = new URL(request.url);
    const pieces: Uint8Array[] = [];
    for await (const piece of request.body ?? []) if (piece.length > 0) pieces.push(new Uint8Array(piece));
    const bodyMaxBytes = Number(this.registered.description.settings.find(({ name }) => name === "body-max-bytes")?.value ?? BODY_MAX_BYTES_DEFAULT);
    if (pieces.reduce((bytes, piece) => bytes + piece.length, 0) > bodyMaxBytes) {
      this.effects = [];
      return Response.json({ code: "resource_exhausted", message: `the request's body has more than ${bodyMaxBytes} bytes, which is the limit of its handler` }, { status: 413 });
    }
    const headers = [headerOf("host", url.host), ...Array.from(request.headers, ([name, value]) => headerOf(name, value))];
    const head = { method, scheme: url.protocol.slice(0, -1), authority: url.host, target: url.pathname + url.search, more: pieces.length > 0, clientAddress: this.clientAddress };
    const payload = joined([HandlerRequest.encode(head), RequestHeaders.encode({ headers })]);

    const { answer, effects } = await this.run(this.registered.action!, {}, "Handle", payload, pieces).finally(() => (this.effects = this.host.effects));
    this.effects = effects;
    const answers = answer.tag === "ok" ? [...this.host.sent, answer.val] : this.host.sent;
    const sent = answers.flatMap((each) => (each.tag === "reply" ? [HandlerResponse.decode(each.val)] : []));
    if (answer.tag === "err" && sent.length === 0) return refusalOf(answer.val);
    if (answer.tag === "err" && answer.val.code !== Code.Cancelled) throw fromRecord(answer.val);
    const { status, headers: lines } = sent[0]!;
    const wrong = lines.find(({ value }) => value.some(isControl));
    if (wrong) throw new TypeError(`the value of header ${wrong.name} has a line end or another control character; percent-encode it`);
    const ticket = lines.find(({ name }) => name === TICKET);
    this.handedOver = ticket && this.host.handOvers[Number(fromCodes(ticket.value))];
    const body = method === "HEAD" || NULL_BODY.includes(status) ? null : joined(sent.map((piece) => piece.body));
    return new Response(body, { status, headers: lines.map(({ name, value }): [string, string] => [name, fromCodes(value)]) });
  }
}

/** HTTP allows a tab. */
const isControl = (byte: number): boolean => (byte < 0x20 && byte !== 0x09) || byte === 0x7f;

function refusalOf(record: RejectionRecord): Response {
  const [name] = Object.entries(Code).find(([, number]) => number === record.code) ?? ["Unknown"];
  // The host writes a code as Connect does.
  const code = name === "Cancelled" ? "canceled" : name.replace(/\B[A-Z]/g, "_$&").toLowerCase();
  return Response.json({ code, message: record.message }, { status: httpStatusOf(fromRecord(record)) });
}
