// `node:events`

import { callbacksOf } from "../web/listeners.js";
import { captureRejectionSymbol, type Emitter, EventEmitter, errorMonitor, type Listener, type Name } from "./emitter.js";
import { aborted, wrongType } from "./errors.js";

type Source = Emitter | EventTarget;

/** Returns what ends the listening. */
function listen(source: Source, name: Name, listener: Listener): () => void {
  if ("on" in source) {
    source.on(name, listener);
    return () => void source.removeListener(name, listener);
  }
  if (typeof source.addEventListener !== "function") throw wrongType("emitter", "an instance of EventEmitter", source);
  source.addEventListener(name as string, listener);
  return () => source.removeEventListener(name as string, listener);
}

/** Listens to an event, and to what ends the wait for it. */
function watch(source: Source, name: Name, signal: AbortSignal | undefined, take: Listener, fail: (error: unknown) => void): (() => void)[] {
  if (signal?.aborted) throw aborted(signal);
  const stops = [listen(source, name, take)];
  if (name !== "error" && "on" in source) stops.push(listen(source, "error", fail));
  if (signal) stops.push(listen(signal, "abort", () => fail(aborted(signal))));
  return stops;
}

export function once(source: Source, name: Name, { signal }: { signal?: AbortSignal } = {}): Promise<unknown[]> {
  return new Promise((resolve, reject) => {
    const end = <T>(settle: (value: T) => void, value: T): void => {
      for (const stop of stops) stop();
      settle(value);
    };
    const stops = watch(source, name, signal, (...values) => end(resolve, values), (error) => end(reject, error));
  });
}

export function on(source: Source, name: Name, { signal, close = [] }: { signal?: AbortSignal; close?: Name[] } = {}): AsyncIterableIterator<unknown[]> {
  const events: unknown[][] = [];
  const failures: unknown[] = [];
  const waiting: (() => void)[] = [];
  let isOpen = true;
  const wake = (): void => waiting.splice(0).forEach((resume) => resume());
  const end = (...failure: unknown[]): void => {
    for (const stop of stops.splice(0)) stop();
    failures.push(...failure);
    isOpen = false;
    wake();
  };
  const stops = watch(source, name, signal, (...values) => (events.push(values), wake()), end);
  for (const last of close) stops.push(listen(source, last, () => end()));
  return {
    async next() {
      while (isOpen && events.length === 0) await new Promise<void>((resume) => waiting.push(resume));
      if (events.length > 0) return { value: events.shift()!, done: false };
      if (failures.length > 0) throw failures.shift();
      return { value: undefined, done: true };
    },
    async return() {
      end();
      return { value: undefined, done: true };
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}

export function addAbortListener(signal: AbortSignal, listener: Listener): object {
  if (signal.aborted) queueMicrotask(() => listener());
  else signal.addEventListener("abort", listener, { once: true });
  return { [Symbol.dispose]: () => signal.removeEventListener("abort", listener) };
}

export function getEventListeners(source: Source, name: Name): Listener[] {
  return "on" in source ? source.listeners(name) : (callbacksOf(source, String(name)) as Listener[]);
}

/** The limit is only stored: no warning is printed beyond it. */
export function setMaxListeners(count = EventEmitter.defaultMaxListeners, ...sources: Source[]): void {
  if (sources.length === 0) EventEmitter.defaultMaxListeners = count;
  for (const source of sources) if ("on" in source) source.setMaxListeners(count);
}

export const getMaxListeners = (source: Source): number => ("on" in source ? source.getMaxListeners() : EventEmitter.defaultMaxListeners);
export const listenerCount = (emitter: Emitter, name: Name): number => emitter.listenerCount(name);
export const defaultMaxListeners = 10;
export const captureRejections = false;
export const usingDomains = false;

const statics = { once, on, addAbortListener, getEventListeners, getMaxListeners, setMaxListeners, listenerCount, errorMonitor, captureRejectionSymbol, usingDomains };
const Complete = /* @__PURE__ */ Object.assign(EventEmitter, statics, { EventEmitter });

export { captureRejectionSymbol, Complete as EventEmitter, errorMonitor };
export default Complete;
