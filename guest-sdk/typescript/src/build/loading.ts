// Has a script evaluated in a thread of its own, so that one that never ends can be stopped.

import { Worker } from "node:worker_threads";
import type { Positions } from "../guest/stack.js";
import { Failure } from "./failure.js";

/** Generous: this takes a fraction of a second on an idle machine. */
const LOAD_MS_MAX = 60_000;
const REHEARSAL_MS_MAX = 5_000;

/** What the thread is given, and what it answers. */
export type Task = [script: string, positions: Positions, unused: readonly string[], sdk: string, engine?: Uint8Array];
export type Asked = { task: Task; isRehearsal: boolean };
export type Done = { component: Uint8Array } | { failure: string };

/** Starts the thread, which waits for its task. */
export const startLoader = () => new Worker(new URL("./worker.js", import.meta.url));

/** Has the thread load a script in vain, so that V8 compiles the engine. The result gives a thread that is free: this script may never end. */
export function rehearseLoad(worker: Worker, task: Task): () => Worker {
  let isFree = false;
  worker.once("message", () => (isFree = true)).once("error", () => {});
  worker.postMessage({ task, isRehearsal: true } satisfies Asked);
  const timer = setTimeout(() => isFree || worker.terminate(), REHEARSAL_MS_MAX);
  return () => {
    clearTimeout(timer);
    if (isFree && worker.threadId >= 0) return worker;
    void worker.terminate();
    return startLoader();
  };
}

export async function load(worker: Worker, task: Task, limitMs = LOAD_MS_MAX): Promise<Uint8Array> {
  worker.postMessage({ task, isRehearsal: false } satisfies Asked);
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise((resolve, reject) => {
      timer = setTimeout(() => reject(new Failure(`the code was still being loaded after ${limitMs / 1000} s: does it loop for ever?`)), limitMs);
      worker.on("error", reject);
      worker.on("message", (done: Done) => ("component" in done ? resolve(done.component) : reject(new Failure(done.failure))));
    });
  } finally {
    clearTimeout(timer);
    await worker.terminate();
  }
}
