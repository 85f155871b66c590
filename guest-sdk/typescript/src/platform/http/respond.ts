// One request of an HTTP handler, from the host's message to the end of the response.

import { encodedText, partsOf, requestOf } from "#messages";
import { CommandContext } from "../../context.js";
import { type Answer, type Command, NONE } from "../../contract.js";
import type { Loop } from "../../loop.js";
import { Task } from "../../loop/task.js";
import { RelayCheck } from "../web/cut-bodies.js";
import { DECODED } from "../web/decoded.js";
import { forgetLengths, isLengthOfOther, parseLength } from "../web/lengths.js";
import { chunkOf } from "../web/idl.js";
import { NULL_BODY } from "../web/statuses.js";
import { HttpContext } from "./context.js";
import { sendEffects } from "./effects.js";
import { WITH_BINDINGS } from "./env.js";
import { HandlerRequest, HandlerResponse, type Header, headerOf } from "./wire.js";

/** A Hono app, or any other object with such a method. */
export interface App<Env = HttpContext> {
  // eslint-disable-next-line @typescript-eslint/no-explicit-any -- each framework has its own type for the context of an execution
  fetch(request: Request, env: Env, execution: any): Response | Promise<Response>;
}

type Stream = ReadableStream<Uint8Array>;
type Send = (piece: Partial<HandlerResponse>) => Promise<unknown>;

/** A larger body leaves in pieces. */
const WHOLE_BYTES_MAX = 1024 * 1024;
/** A character takes at most three bytes. */
const WHOLE_CHARACTERS_MAX = WHOLE_BYTES_MAX / 3;
const PIECE_BYTES = 256 * 1024;

/** The last read of each request's body. */
const reads = new WeakMap<Loop, Task>();

export async function respond(app: App, context: HttpContext, { payload }: Command, running: Loop): Promise<Answer> {
  const head = HandlerRequest.decode(payload);
  const { method } = head;
  forgetLengths();
  (context as { clientAddress: string }).clientAddress = head.clientAddress;
  const received = method === "GET" || method === "HEAD" ? undefined : head.more ? bodyOf(head.body, running) : head.body;
  const request = requestOf(method, `${head.scheme}://${head.authority}${head.target}`, payload, received, running);
  try {
    const env = new Proxy<HttpContext>(context, WITH_BINDINGS);
    const response: unknown = await app.fetch(request, env, env);
    if (!(response instanceof Response)) throw new TypeError(`the handler's fetch must return a Response, not ${response === null ? "null" : typeof response}`);
    const encoded = !HttpContext.pending(context) && encodedText(response, WHOLE_CHARACTERS_MAX);
    if (encoded) return { tag: "reply", val: encoded };

    const parts = partsOf(response);
    const { status, headers, body } = parts;
    const isWhole = !body || (body instanceof Uint8Array && body.length <= WHOLE_BYTES_MAX);
    if (isWhole && !HttpContext.pending(context)) return { tag: "reply", val: HandlerResponse.encode(parts as HandlerResponse) };

    const send = senderOf(context, running);
    if (isWhole) {
      await send(parts as HandlerResponse);
    } else if (body instanceof Uint8Array) {
      const hasBody = method !== "HEAD";
      await send({ status, headers: [...without(headers, "content-length"), headerOf("content-length", `${body.length}`)], more: hasBody });
      if (hasBody) await sendBytes(send, body, false);
    } else {
      let sent = DECODED.has(body) ? without(headers, "content-length", "content-encoding") : headers;
      const length = response.headers.get("content-length");
      const relay = new RelayCheck(running, parseLength(length));
      // A range states its length in `content-range` too.
      if (status !== 206 && isLengthOfOther(length, body)) sent = without(sent, "content-length");
      await sendStream(send, { status, headers: sent, more: method !== "HEAD" && !NULL_BODY.includes(status) }, body, running.signal, relay);
    }
    return NONE;
  } finally {
    const pending = HttpContext.pending(context);
    // The loop also visits the promises that are added meanwhile.
    if (pending) for (const promise of pending) await promise;
  }
}

/** Timers and reads do not hold a response back, so the code after them is lost. */
export function reportLeftWork({ payload }: Command, running: Loop): void {
  const read = reads.get(running);
  const isReading = read && running.has(read);
  if (!isReading && !running.alarms.sorted.some((alarm) => alarm.hasWork && alarm.isNeeded?.())) return;
  const { method } = HandlerRequest.decode(payload);
  // Nobody wants the rest of its stream.
  if (method === "HEAD") return;
  const what = isReading ? "a read of the request's body" : "a setTimeout";
  console.error(`the handler has responded to a ${method}, so the code after ${what} does not run: await it, or pass its promise to waitUntil`);
}

const without = (headers: Header[], ...names: string[]): Header[] => headers.filter(({ name }) => !names.includes(name));

/** The host receives the body only as fast as the code reads it. */
function bodyOf(first: Uint8Array | undefined, running: Loop): Stream {
  let reading: Task<Uint8Array | null> | undefined;
  return new ReadableStream({
    type: "bytes",
    start: (controller) => first?.length && controller.enqueue(first.slice()),
    async pull(controller) {
      reading = running.start(new Task("never"), () => running.host.startReceive());
      reads.set(running, reading);
      const piece = await reading.promise;
      if (piece) return controller.enqueue(piece as Uint8Array<ArrayBuffer>);
      controller.close();
      controller.byobRequest?.respond(0);
    },
    cancel: (reason) => reading && running.cancel(reading, reason),
  });
}

function senderOf(context: HttpContext, running: Loop): Send {
  return (piece) => {
    sendEffects(context, running);
    const sent = { answer: { tag: "reply", val: HandlerResponse.encode(piece) }, effects: CommandContext.effects(context) } as const;
    return running.start(new Task("never"), () => running.host.startSend(sent)).promise;
  };
}

async function sendBytes(send: Send, bytes: Uint8Array, more: boolean): Promise<void> {
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) await send({ body: bytes.subarray(at, at + PIECE_BYTES), more: more || at + PIECE_BYTES < bytes.length });
}

/** The head leaves at once, so that a client of server-sent events knows that it is connected. */
async function sendStream(send: Send, head: Partial<HandlerResponse>, body: Stream, signal: AbortSignal, relay: RelayCheck): Promise<void> {
  const reader = body.getReader();
  const cancel = (reason?: unknown): void => void reader.cancel(reason).catch(() => {});
  signal.addEventListener("abort", () => cancel(signal.reason));
  try {
    signal.throwIfAborted();
    await send(head);
    if (!head.more) return cancel();
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      const chunk = chunkOf(read.value, "a Response");
      relay.sentBytes += chunk.length;
      await sendBytes(send, chunk, true);
    }
    // A body that was cut short must not look complete.
    signal.throwIfAborted();
    relay.end();
    await send({});
  } catch (error) {
    cancel(error);
    throw error;
  }
}
