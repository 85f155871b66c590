// Makes `fetch` and the timers of Node reach the stand-ins while the code of an action runs. All other code gets the real ones.
//
// They are replaced once, when the kit is imported, because packages keep the `fetch` that they find when they are loaded.

import { AsyncResource } from "node:async_hooks";
import { findHostWith } from "../host.js";
import { watchRaces } from "../loop.js";
import { carryWith } from "../loop/async-context.js";
import * as timers from "../platform/timers/timers.js";
import { fetchInNode } from "./fetch.js";
import { running } from "./tasks.js";

function replace(owner: object, name: string, fake: (...values: never[]) => unknown, applies: (first: unknown) => boolean = isInAction): void {
  const real = Reflect.get(owner, name) as (...values: unknown[]) => unknown;
  const apply = (_: unknown, self: unknown, values: unknown[]): unknown => Reflect.apply(applies(values[0]) ? fake : real, self, values);
  Reflect.set(owner, name, new Proxy(real, { apply }));
}

function isInAction(): boolean {
  return running.getStore()?.loop?.isOpen === true;
}

export function installGlobals(): void {
  findHostWith(() => running.getStore());
  carryWith({ bind: (callback) => AsyncResource.bind(callback as () => unknown) as typeof callback, hasContext: () => true });
  watchRaces(() => running.getStore()?.loop);
  for (const name of ["setTimeout", "setInterval", "setImmediate"] as const) replace(globalThis, name, timers[name]);
  const isFake = (timer: unknown): boolean => timer instanceof timers.Timeout || timer instanceof timers.Immediate || (typeof timer !== "object" && isInAction());
  for (const name of ["clearTimeout", "clearInterval", "clearImmediate"] as const) replace(globalThis, name, timers[name], isFake);
  replace(AbortSignal, "timeout", timeoutSignal);
  replace(globalThis, "fetch", fetchInNode, () => running.getStore() !== undefined);
}

function timeoutSignal(milliseconds: number): AbortSignal {
  const controller = new AbortController();
  timers.setTimeout(() => controller.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError")), milliseconds).unref();
  return controller.signal;
}
