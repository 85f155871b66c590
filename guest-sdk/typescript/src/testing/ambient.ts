// Makes the globals of Node follow `useAmbient`, as the engine does with those of QuickJS.

import type { Sources } from "../ambient.js";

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
  if (sources?.random) replaceRandom(() => sources.random!());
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

function replaceRandom(random: () => number): void {
  const below = (limit: number) => Math.floor(random() * limit);
  replace(Math, "random", random);
  replace(crypto, "getRandomValues", (array: ArrayBufferView) => {
    const bytes = new Uint8Array(array.buffer, array.byteOffset, array.byteLength);
    bytes.set(bytes.map(() => below(256)));
    return array;
  });
  const digit = (place: string) => (place === "x" ? below(16) : 8 + below(4)).toString(16);
  replace(crypto, "randomUUID", () => "xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx".replace(/[xy]/g, digit));
}
