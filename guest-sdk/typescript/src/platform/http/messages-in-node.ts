// Requests and responses of handlers under test, with the classes of Node.js.

import type { Loop } from "../../loop.js";
import { type Header, headerOf, headersIn } from "./wire.js";

export type Body = Uint8Array | ReadableStream<Uint8Array> | undefined;

export interface Parts {
  status: number;
  headers: Header[];
  body: Body;
}

/** The name of the project, as a package of protobuf. */
export const PROJECT: string = "test";

/** `payload` has the headers. */
export function requestOf(method: string, url: string, payload: Uint8Array, body: Body, { signal }: Loop): Request {
  const headers = headersIn(payload).map(({ name, value }): [string, string] => [name, value]);
  const request = new Request(url, { method, headers, body, duplex: "half", redirect: "manual", signal } as RequestInit);
  // Node's own signal stops following this one when the request is collected.
  return Object.defineProperty(request, "signal", { value: signal });
}

export function partsOf({ status, headers, body }: Response): Parts {
  return { status, headers: Array.from(headers, ([name, value]) => headerOf(name, value)), body: body ?? undefined };
}

/** Node shows a body only as a stream. */
export const encodedText: (response: Response, charactersMax: number) => Uint8Array | undefined = () => undefined;
