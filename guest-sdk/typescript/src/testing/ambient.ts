// Makes the globals of Node follow `useAmbient`, as the engine does with those of QuickJS.

import type { Sources } from "../ambient.js";
import { followInCrypto } from "./crypto.js";

let undo: (() => void)[] = [];

function replace(owner: object, name: string, value: unknown): void {
  const before = Object.getOwnPropertyDescriptor(owner, name);
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
  undo.push(() => (before ? Object.defineProperty(owner, name, before) : Reflect.deleteProperty(owner, name)));
}

export function installInNode(sources: Sources | undefined): void {
  for (const step of undo) step();
  undo = [];
  if (sources?.nowMs !== undefined) replaceClock(() => sources.nowMs!);
  const random = sources?.random?.bind(sources);
  if (random) replace(Math, "random", random);
  followInCrypto(random);
}

function replaceClock(now: () => number): void {
  const Real = Date;
  const clock = new Proxy(Real, {
    construct: (_, values, made) => Reflect.construct(Real, values.length > 0 ? values : [now()], made) as object,
    apply: () => new Real(now()).toString(),
    get: (_, name) => (name === "now" ? now : Reflect.get(Real, name)),
  });
  replace(globalThis, "Date", clock);
  replace(performance, "now", now);
}
