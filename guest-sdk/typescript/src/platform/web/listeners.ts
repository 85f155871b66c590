// The listeners of each EventTarget. `node:events` reads them without bringing the classes into a module.

import type { Event } from "./event.js";

export type Callback = ((event: Event) => unknown) | { handleEvent(event: Event): unknown };

export interface Listener {
  readonly type: string;
  readonly callback: Callback;
  readonly capture: boolean;
  readonly once: boolean;
  readonly passive: boolean;
  /** Stops waiting for its signal. */
  release?: () => void;
}

export const LISTENERS = new WeakMap<object, Set<Listener>>();

export function listenersOf(target: object): Set<Listener> {
  const listeners = LISTENERS.get(target);
  if (!listeners) throw new TypeError("Illegal invocation: `this` is no EventTarget");
  return listeners;
}

export function callbacksOf(target: object, type: string): unknown[] {
  return [...listenersOf(target)].filter((listener) => listener.type === type).map(({ callback }) => callback);
}
