import EventEmitter, { errorMonitor, getEventListeners, on, once } from "events";
import { setInterval as every, setTimeout as sleep } from "node:timers/promises";
import { inherits, promisify } from "node:util";
import { attempt } from "./attempt.js";

export function emitterOrder() {
  const [emitter, seen] = [new EventEmitter(), []];
  const note = (name) => Object.defineProperty((...values) => seen.push([name, ...values.map(String)].join()), "toString", { value: () => name });
  const [a, b, c] = ["a", "b", "c"].map(note);
  emitter.on("newListener", note("new")).on("removeListener", Object.assign((name) => seen.push(`removed ${name}`), { toString: () => "" }));
  emitter.on("x", a).once("x", b).prependListener("x", c).on("x", a).prependOnceListener("y", a);
  seen.push(emitter.listenerCount("x"), emitter.listeners("x").join(), emitter.rawListeners("x")[2].listener === b, emitter.eventNames());
  seen.push(emitter.emit("x", 1, 2), emitter.off("x", a).emit("x"), emitter.emit("toString"), emitter.removeAllListeners().eventNames());
  return [seen, emitter.getMaxListeners(), attempt(() => emitter.on("x", 1)), attempt(() => emitter.setMaxListeners(-1))];
}

export async function emitterFailures() {
  const seen = [];
  const emitter = new EventEmitter().on(errorMonitor, () => seen.push("monitor"));
  const capturing = new EventEmitter({ captureRejections: true }).on("x", () => Promise.reject(new RangeError()));
  capturing.emit("x");
  return [await once(capturing, "error"), attempt(() => emitter.emit("error", new TypeError())), attempt(() => emitter.emit("error", "text")), seen];
}

export function emitterInheritance() {
  function Old() {
    EventEmitter.call(this);
  }
  inherits(Old, EventEmitter);
  const mixed = Object.assign({}, EventEmitter.prototype);
  return [new Old(), new (class extends EventEmitter.EventEmitter {})(), mixed].map((emitter) => emitter.on("x", () => {}).emit("x"));
}

export async function waitingForEvents() {
  const [emitter, target, stop, seen] = [new EventEmitter(), new EventTarget(), new AbortController(), []];
  const waits = [once(emitter, "x"), once(emitter, "never"), once(target, "x").then(([event]) => event.type), once(target, "y", { signal: stop.signal })];
  const events = on(emitter, "x");
  emitter.emit("x", 1, 2);
  emitter.emit("x", 3);
  emitter.emit("error", new RangeError());
  target.dispatchEvent(new Event("x"));
  stop.abort();
  seen.push(await Promise.allSettled(waits));
  try {
    for await (const values of events) seen.push(values);
  } catch (error) {
    seen.push(error);
  }
  return [seen, emitter.eventNames()];
}

export async function orderOfTicks() {
  await null;
  const seen = [];
  process.nextTick((name) => {
    seen.push(name);
    Promise.resolve().then(() => seen.push("job of a tick"));
    process.nextTick(() => seen.push("tick of a tick"));
  }, "tick");
  Promise.resolve().then(() => seen.push("job")).then(() => seen.push("second job"));
  await new Promise((resolve) => process.nextTick(resolve));
  return seen;
}

export function listenersOfATarget() {
  const { signal } = new AbortController();
  signal.addEventListener("abort", attempt);
  return [getEventListeners(signal, "abort").map((listener) => listener === attempt), getEventListeners(signal, "other")];
}

export const processObject = () => [global === globalThis, process.env.NOT_SET, typeof process.cwd(), typeof process.hrtime.bigint(), process.hrtime().length, typeof process.on];

export async function timers() {
  const [stop, ticks] = [new AbortController(), []];
  const stopped = sleep(60_000, "late", { signal: stop.signal }).catch((error) => [error.name, error.code]);
  stop.abort();
  for await (const tick of every(1, "tick")) if (ticks.push(tick) === 2) break;
  return [await Promise.race([sleep(5000, "slow", { ref: false }), sleep(1, "quick")]), await stopped, ticks, await promisify(setTimeout)(1, "value")];
}
