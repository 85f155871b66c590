// The comparison of `assert.deepEqual`, `assert.deepStrictEqual` and `util.isDeepStrictEqual`.

import { isAnyArrayBuffer, isBoxedPrimitive } from "./util-types.js";

type Equal = (first: unknown, second: unknown) => boolean;

const isObject = (value: unknown): value is Record<PropertyKey, unknown> => typeof value === "object" && value !== null;
const tagOf = (value: unknown): string => Object.prototype.toString.call(value);

export function isDeepEqual(actual: unknown, expected: unknown, isStrict: boolean): boolean {
  /** The pairs that are being compared. To meet one again is a cycle, which is equal as far as it goes. */
  const open: [object, object][] = [];
  const equal: Equal = (first, second) => {
    if (Object.is(first, second)) return true;
    if (!isObject(first) || !isObject(second)) return !isStrict && !isObject(first) && !isObject(second) && first == second;
    if (tagOf(first) !== tagOf(second) || (isStrict && Object.getPrototypeOf(first) !== Object.getPrototypeOf(second))) return false;
    if (open.some((pair) => pair[0] === first && pair[1] === second)) return true;
    open.push([first, second]);
    const [keys, others] = [keysOf(first, isStrict), new Set(keysOf(second, isStrict))];
    const result = keys.length === others.size && keys.every((key) => others.has(key) && equal(first[key], second[key])) && haveSameContents(first, second, equal);
    open.pop();
    return result;
  };
  return equal(actual, expected);
}

function keysOf(value: object, withSymbols: boolean): PropertyKey[] {
  return withSymbols ? Reflect.ownKeys(value).filter((key) => Object.prototype.propertyIsEnumerable.call(value, key)) : Object.keys(value);
}

function haveSameContents(first: object, second: object, equal: Equal): boolean {
  if (first instanceof Map || first instanceof Set) {
    const rest = [...(second as Iterable<unknown>)];
    const take = (item: unknown): boolean => {
      const at = rest.findIndex((other) => equal(item, other));
      return at >= 0 && rest.splice(at, 1).length > 0;
    };
    return first.size === rest.length && [...first].every(take);
  }
  const hidden = hiddenOf(second);
  return hiddenOf(first).every((part, at) => equal(part, hidden[at]));
}

/** What an object has beside its enumerable properties. */
function hiddenOf(value: object): unknown[] {
  if (Array.isArray(value)) return [value.length];
  if (value instanceof Date) return [value.getTime()];
  if (value instanceof RegExp) return [String(value), value.lastIndex];
  if (value instanceof Error) return [value.name, value.message, value.cause, (value as AggregateError).errors];
  if (value instanceof DataView) return [new Uint8Array(value.buffer, value.byteOffset, value.byteLength)];
  if (tagOf(value) === "[object URL]" || tagOf(value) === "[object URLSearchParams]") return [String(value)];
  if (Object.getPrototypeOf(value) === Object.prototype) return [];
  if (isAnyArrayBuffer(value)) return [new Uint8Array(value as ArrayBuffer)];
  return isBoxedPrimitive(value) ? [value.valueOf()] : [];
}
