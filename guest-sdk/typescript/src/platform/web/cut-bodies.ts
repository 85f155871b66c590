// Keeps a response from looking complete if it relays a body that was cut.
//
// Hono's `stream` catches the error of a body and closes the response as usual. But code may also catch that error to try
// again, or to tell its client. So only a plain relay is broken off, and any other response gets a warning.

import type { Loop } from "../../loop.js";

/** A body of `fetch` that has failed before its end. */
export interface CutBody {
  receivedBytes: number;
  /** Its `content-length`. */
  length: number | undefined;
  cause: unknown;
}

/** The last one of each call. */
export const cutBodies = new WeakMap<Loop, CutBody>();

/** Follows the stream of one response. */
export class RelayCheck {
  sentBytes = 0;
  private readonly beforeHead: CutBody | undefined;

  /** `length` is the `content-length` that the code has given, even if the client does not get it. */
  constructor(
    private readonly running: Loop,
    private readonly length: number | undefined,
  ) {
    this.beforeHead = cutBodies.get(running);
  }

  /** Throws if the response must not end as usual. */
  end(): void {
    const cut = cutBodies.get(this.running);
    if (!cut || this.sentBytes === this.length) return;
    const fault = `a body of fetch failed after ${cut.receivedBytes} bytes`;
    const hasItsLength = this.length !== undefined && this.length === cut.length && cut !== this.beforeHead;
    if (hasItsLength || this.sentBytes === cut.receivedBytes) {
      throw new Error(`${fault}, so the response that relays it is broken off`, { cause: cut.cause });
    }
    console.warn(
      `${fault}, but the response has ended as usual; if it lacks data, return body.pipeThrough(..), which passes the error on to the client`,
    );
  }
}
