// What stands in for the parts of Node.js that a function does not have. Code may import them, and extend them; using them throws.

import { coded } from "./errors.js";

export type Missing = (...values: unknown[]) => never;

export function missing(name: string, advice?: string): Missing {
  // No arrow function: `new` and `extends` must get this far too.
  return function () {
    throw coded(Error, "ERR_NOT_AVAILABLE", `${name} is not available in a function${advice ? `: ${advice}` : ""}`);
  };
}

/** For an object of functions, such as `fs.promises`. */
export function missingGroup(name: string, advice?: string): object {
  const isProbe = (key: string) => key === "then" || key === "__esModule";
  return new Proxy({}, { get: (_, key) => (typeof key === "symbol" || isProbe(key) ? undefined : missing(`${name}.${key}`, advice)) });
}

/** Adds the properties that `module` has not. */
export function completed<M extends object>(module: M, others: Record<string, unknown>): M {
  for (const [name, value] of Object.entries(others)) if (!(name in module)) Reflect.set(module, name, value);
  return module;
}
