// HTTP requests whose responses are read piece by piece. The global `fetch` is built on them.

import type { Entry, HttpAnswer, HttpRequest } from "./contract.js";
import { inflated, nameOf } from "./http.js";
import { loop } from "./loop.js";
import { Task } from "./loop/task.js";
import { Code, Rejection } from "./rejection.js";

export interface OpenRequest {
  readonly head: Promise<{ status: number; headers: readonly Entry[] }>;
  /** The next piece of the body; null at its end. */
  read(): Promise<Uint8Array | null>;
  /** Closes the connection. From then on `head` and `read` reject with the reason. */
  cancel(reason?: unknown): void;
}

/** Failures are rejections with the host's sentence. Throws outside of an action. */
export function openRequest(request: HttpRequest): OpenRequest {
  const running = loop("fetch");
  const { host } = running;
  const what = nameOf(request);
  const opening = running.start(new Task<HttpAnswer>("if-wanted", what), () => host.startOpen(inflated(request)));
  let reading: Task<Uint8Array | null> | undefined;
  let end: { reason: unknown } | "read" | undefined;
  const fail = (reason: unknown): never => {
    if (reason instanceof Rejection) running.failures.add(reason);
    end ??= { reason };
    throw reason;
  };
  const head = opening.promise.catch(fail);
  const next = async (): Promise<Uint8Array | null> => {
    if (end === "read") return null;
    if (end) throw end.reason;
    if (!running.isOpen) throw new Rejection(Code.Cancelled, "the action that has sent this request has ended, and its body was closed");
    reading = running.start(new Task("never"), () => host.startRead(opening.number));
    const piece = await reading.promise.catch(fail);
    if (!piece) end = "read";
    return piece;
  };
  // Reads take turns, because the host forgets a body at its end.
  let last: Promise<unknown> = head;
  return {
    head,
    read: () => (last = last.then(next, next)) as Promise<Uint8Array | null>,
    cancel(reason) {
      if (end) return;
      end = { reason };
      if (!running.isOpen) return;
      running.cancel(opening, reason);
      if (reading) running.cancel(reading, reason);
      host.closeBody(opening.number);
    },
  };
}
