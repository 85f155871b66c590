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
  /** Sends the next piece of an upload, or with null ends it. False if the request takes no more: `head` says why. */
  write(piece: Uint8Array | null): Promise<boolean>;
  /** Closes the connection. From then on `head` and `read` reject with the reason. */
  cancel(reason?: unknown): void;
}

/** Failures are rejections with the host's sentence. Throws outside of an action. */
export function openRequest(request: HttpRequest, isUpload = false): OpenRequest {
  const running = loop("fetch");
  const { host } = running;
  const what = nameOf(request);
  const begin = (): number => (isUpload ? host.startUpload(inflated(request)) : host.startOpen(inflated(request)));
  const opening = running.start(new Task<HttpAnswer>("if-wanted", what), begin);
  let writing: Task | undefined;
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
    async write(piece) {
      if (end) return false;
      writing = running.start(new Task("never", `the body of ${what}`), () => host.startWrite(opening.number, piece));
      try {
        await writing.promise;
        return true;
      } catch (error) {
        if (end || (error as Rejection).code === Code.FailedPrecondition) return false;
        running.failures.add(error as Rejection);
        throw error;
      }
    },
    cancel(reason) {
      // Also after a failure, or the log would name the write as lost work.
      if (writing) running.cancel(writing, reason);
      if (end) return;
      end = { reason };
      if (!running.isOpen) return;
      running.cancel(opening, reason);
      if (reading) running.cancel(reading, reason);
      host.closeBody(opening.number);
    },
  };
}
