// Requests and responses of handlers in the engine. They skip the checks that the host has made, and decode only what the code reads.

import type { Loop } from "../../loop.js";
import { Content } from "../web/body.js";
import { type Headers, linesOf, trusted } from "../web/headers.js";
import { INTERNAL } from "../web/idl.js";
import { DEFAULTS, Request } from "../web/request.js";
import { type Response, stateOf } from "../web/response.js";
import type { Body, Parts } from "./messages-in-node.js";
import { headerOf, headersIn } from "./wire.js";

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
    return (this.decoded ??= trusted(headersIn(this.payload)));
  }

  get followed(): AbortSignal {
    return this.running.signal;
  }
}
// A handler that passes its request on to another server passes that one's redirects back.
Object.assign(Incoming.prototype, DEFAULTS, { redirect: "manual" });

export function requestOf(method: string, url: string, payload: Uint8Array, body: Body, running: Loop): Request {
  return new Request(INTERNAL, new Incoming(method, url, body ? new Content(body as Uint8Array) : null, payload, running) as never);
}

export function partsOf(response: Response): Parts {
  const { status, headers, content } = stateOf(response);
  return { status, headers: linesOf(headers, headerOf), body: content?.source() as Body };
}
