// Has a script evaluated in a thread of its own, so that one that never ends can be stopped.

import { once } from "node:events";
import { Worker } from "node:worker_threads";
import type { Positions } from "../guest/stack.js";
import { Failure } from "./failure.js";

/** Generous: this takes a fraction of a second on an idle machine. */
const LOAD_MS_MAX = 60_000;

/** What the thread is given, and what it answers. */
export type Task = [script: string, positions: Positions, unused: readonly string[], sdk: string, engine?: Uint8Array | undefined, template?: string | undefined];
export type Done = { component: Uint8Array } | { failure: string };

const startThread = () => new Worker(new URL("./worker.js", import.meta.url));

/** Loads one script at a time. Each gets a new instance of the engine, whose machine code the thread keeps. */
export class Loader {
  private worker = startThread();
  private running: AbortController | undefined;

  async load(task: Task, limitMs = LOAD_MS_MAX): Promise<Uint8Array> {
    const running = new AbortController();
    this.running = running;
    const tooLong = new Failure(`the code was still being loaded after ${limitMs / 1000} s: does it loop for ever?`);
    const timer = setTimeout(() => running.abort(tooLong), limitMs);
    let done: Done;
    try {
      this.worker.postMessage(task);
      [done] = await once(this.worker, "message", { signal: running.signal });
    } catch (error) {
      void this.end();
      this.worker = startThread();
      throw running.signal.reason ?? error;
    } finally {
      clearTimeout(timer);
    }
    if ("failure" in done) throw new Failure(done.failure);
    return done.component;
  }

  /** Makes a running `load` fail. */
  cancel(): void {
    this.running?.abort();
  }

  /** Until then, Node.js does not exit. */
  async end(): Promise<void> {
    await this.worker.terminate();
  }
}
