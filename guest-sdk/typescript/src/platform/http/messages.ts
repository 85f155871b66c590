// Requests and responses of handlers in the engine. They skip the checks that the host has made, and decode only what the code reads.

import { utf8 } from "#codec";
import type { Loop } from "../../loop.js";
import { Content } from "../web/body.js";
import { listOf, noFields, put } from "../web/fields.js";
import { Headers } from "../web/headers.js";
import { INTERNAL } from "../web/idl.js";
import { noteReceivedLength } from "../web/lengths.js";
import { DEFAULTS, Request } from "../web/request.js";
import { type Response, stateOf } from "../web/response.js";
import type { Body, Parts } from "./messages-in-node.js";
import { ASCII, type Header, headerOf, headersIn, TextResponse } from "./wire.js";

/** The build defines it. */
declare const $project: string;
export const PROJECT = $project;

/** The state of a Request. */
class Incoming {
  private decoded: Headers | undefined;

  constructor(
    readonly method: string,
    readonly url: string,
    readonly content: Content | null,
    private readonly payload: Uint8Array,
    private readonly running: Loop,
  ) {}

  get headers(): Headers {
    if (this.decoded) return this.decoded;
    const fields = noFields();
    const lines = headersIn(this.payload);
    for (let at = 0; at < lines.length; at++) put(fields, lines[at]!.name, lines[at]!.value);
    return (this.decoded = new Headers(INTERNAL, fields));
  }

  get followed(): AbortSignal {
    return this.running.signal;
  }
}
// A handler that passes its request on to another server passes that one's redirects back.
Object.assign(Incoming.prototype, DEFAULTS, { redirect: "manual" });

export function requestOf(method: string, url: string, payload: Uint8Array, body: Body, running: Loop): Request {
  if (body && !(body instanceof Uint8Array)) noteReceivedLength(body, headersIn(payload));
  return new Request(INTERNAL, new Incoming(method, url, body ? new Content(body as Uint8Array) : null, payload, running) as never);
}

export function partsOf(response: Response): Parts {
  const { status, fields, content } = stateOf(response);
  const headers: Header[] = [];
  for (const name in fields) listOf(fields[name]).forEach((value) => headers.push(headerOf(name, value)));
  const source = content?.source();
  return { status, headers, body: (typeof source === "string" ? utf8(source) : source) as Body };
}

/** The message of a response that is short text, with plain headers. The engine writes it without making arrays of bytes. */
export function encodedText(response: Response, charactersMax: number): Uint8Array | undefined {
  const { status, fields, content } = stateOf(response);
  const body = content ? content.source() : "";
  if (typeof body !== "string" || body.length > charactersMax) return undefined;
  const headers: Header<string>[] = [];
  for (const name in fields) {
    const value = fields[name];
    if (typeof value !== "string" || !ASCII.test(value)) return undefined;
    headers.push({ name, value });
  }
  return TextResponse.encode({ status, headers, body });
}
