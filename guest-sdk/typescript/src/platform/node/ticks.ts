// `process.nextTick`

import { engine } from "../../guest/engine.js";
import { inContext } from "../../loop/async-context.js";
import { requireFunction } from "./errors.js";

const queue: (() => void)[] = [];
let isScheduled = false;

export function nextTick<A extends unknown[]>(callback: (...values: A) => void, ...values: A): void {
  requireFunction(callback, "callback");
  queue.push(inContext(() => callback(...values)));
  schedule();
}

function schedule(): void {
  if (isScheduled || queue.length === 0) return;
  isScheduled = true;
  // Not `queueMicrotask`: an error of a callback is then reported like any other rejection.
  void Promise.resolve().then(drain);
}

function drain(): void {
  let done = 0;
  try {
    // Node.js runs the ticks of asynchronous code when no promise has a job left.
    engine.runJobs();
    while (done < queue.length) queue[done++]!();
  } finally {
    queue.splice(0, done);
    isScheduled = false;
    schedule();
  }
}
