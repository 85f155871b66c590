// `node:util`

import { isDeepEqual } from "./deep-equal.js";
import { coded, requireFunction, wrongType } from "./errors.js";
import { format, formatWithOptions, inspect, stripVTControlCharacters } from "./inspect.js";
import { nextTick } from "./ticks.js";
import types from "./util-types.js";

type Callable = (...values: unknown[]) => unknown;

const CUSTOM = /* @__PURE__ */ Symbol.for("nodejs.util.promisify.custom");

function withPromise(original: Callable): Callable {
  requireFunction(original, "original");
  const promising: Callable =
    Reflect.get(original, CUSTOM) ??
    Object.defineProperties(function (this: unknown, ...values: unknown[]) {
      return new Promise((resolve, reject) => original.call(this, ...values, (error: unknown, value: unknown) => (error ? reject(error) : resolve(value))));
    }, Object.getOwnPropertyDescriptors(original));
  requireFunction(promising, "util.promisify.custom");
  return Object.defineProperty(promising, CUSTOM, { value: promising, configurable: true });
}

export const promisify = /* @__PURE__ */ Object.assign(withPromise, { custom: CUSTOM });

export function callbackify(original: (...values: unknown[]) => Promise<unknown>): Callable {
  requireFunction(original, "original");
  return function (this: unknown, ...values) {
    requireFunction(values.at(-1), "last argument");
    const done = (values.pop() as Callable).bind(this);
    const falsy = (reason: unknown) => Object.assign(coded(Error, "ERR_FALSY_VALUE_REJECTION", "Promise was rejected with falsy value"), { reason });
    original.apply(this, values).then((value) => nextTick(done, null, value), (error) => nextTick(done, error || falsy(error)));
  };
}

export function inherits(child: Callable, parent: Callable): void {
  if (!child) throw wrongType("ctor", "of type function", child);
  if (parent?.prototype === undefined) throw wrongType("superCtor", "of type function", parent);
  Object.defineProperty(child, "super_", { value: parent, writable: true, configurable: true });
  Object.setPrototypeOf(child.prototype, parent.prototype);
}

export function deprecate(original: Callable, message: string): Callable {
  let hasWarned = false;
  const warn = (): void => {
    if (!hasWarned) console.warn(`DeprecationWarning: ${message}`);
    hasWarned = true;
  };
  return new Proxy(original, { apply: (...call) => (warn(), Reflect.apply(...call)), construct: (...call) => (warn(), Reflect.construct(...call)) });
}

/** As in Node.js without `NODE_DEBUG`. */
export const debuglog = (): Callable => Object.assign(() => {}, { enabled: false });
export const isDeepStrictEqual = (first: unknown, second: unknown): boolean => isDeepEqual(first, second, true);
export const toUSVString = (text: unknown): string => `${text}`.toWellFormed();
export const isArray = (value: unknown): boolean => Array.isArray(value);
export const _extend = (target: object, source: unknown): object => (typeof source === "object" ? Object.assign(target, source) : target);
export const TextEncoder = /* @__PURE__ */ (() => globalThis.TextEncoder)();
export const TextDecoder = /* @__PURE__ */ (() => globalThis.TextDecoder)();
export { debuglog as debug, format, formatWithOptions, inspect, stripVTControlCharacters, types };

export default {
  promisify, callbackify, inherits, deprecate, debuglog, debug: debuglog, isDeepStrictEqual, toUSVString, isArray, _extend,
  TextEncoder, TextDecoder, format, formatWithOptions, inspect, stripVTControlCharacters, types,
};
