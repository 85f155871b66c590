// What URLSearchParams, Headers and FormData share: a list of names and values, and the ways to walk through it.

import { INSPECT, isObject, sequence, wrongType } from "./idl.js";

export type Pair<V = string> = readonly [string, V];

/** The pairs of an iterable, or else the enumerable properties of an object. */
export function pairsOf(init: object, what: string): (readonly unknown[])[] {
  if ((init as Partial<Iterable<unknown>>)[Symbol.iterator] == null) {
    if (Object.getOwnPropertySymbols(init).length === 0) return Object.entries(init);
    const keys = Reflect.ownKeys(init).filter((key) => Object.prototype.propertyIsEnumerable.call(init, key));
    return keys.map((key) => [key, Reflect.get(init, key)]);
  }
  return sequence(init as Iterable<Iterable<unknown>>, `the argument of ${what}`).map((entry) => {
    const pair = isObject(entry) ? sequence(entry, `an entry of ${what}`) : [];
    if (pair.length !== 2) throw new TypeError(`each entry of ${what} must be a pair of a name and a value`);
    return pair;
  });
}

/** The list with one pair of this name, where the first one was. */
export function withOnly<V>(list: readonly Pair<V>[], pair: Pair<V>): Pair<V>[] {
  const first = list.findIndex(([name]) => name === pair[0]);
  return first < 0 ? [...list, pair] : list.with(first, pair).filter(([name], at) => at === first || name !== pair[0]);
}

/** By UTF-16 code units. */
export function byName([one]: Pair<unknown>, [other]: Pair<unknown>): number {
  return one < other ? -1 : Number(one > other);
}

const ITERATOR: object = Object.getPrototypeOf(Object.getPrototypeOf([].keys()));

/** Adds `entries`, `keys`, `values` and `forEach`. They ask for the list at each step, and so see changes. */
export function iterable<T extends object>(kind: { prototype: T }, name: string, listOf: (owner: T) => readonly Pair<unknown>[]): void {
  class Cursor {
    #at = 0;
    readonly #owner: T;
    readonly #part: 0 | 1 | undefined;

    constructor(owner: T, part?: 0 | 1) {
      listOf(owner);
      this.#owner = owner;
      this.#part = part;
    }

    next(): IteratorResult<unknown> {
      const pair = listOf(this.#owner)[this.#at];
      if (!pair) return { value: undefined, done: true };
      this.#at++;
      return { value: this.#part === undefined ? [pair[0], pair[1]] : pair[this.#part], done: false };
    }
  }
  Object.setPrototypeOf(Cursor.prototype, ITERATOR);
  Object.defineProperty(Cursor.prototype, "next", { enumerable: true });
  Object.defineProperty(Cursor.prototype, Symbol.toStringTag, { value: `${name} Iterator`, configurable: true });

  const methods = {
    entries(this: T) {
      return new Cursor(this);
    },
    keys(this: T) {
      return new Cursor(this, 0);
    },
    values(this: T) {
      return new Cursor(this, 1);
    },
    forEach(this: T, visit: (value: unknown, name: string, owner: T) => void, receiver: unknown = undefined) {
      if (typeof visit !== "function") throw wrongType(`${name}.forEach takes a function`);
      for (let at = 0, pair; (pair = listOf(this)[at]); at++) visit.call(receiver, pair[1], pair[0], this);
    },
  };
  function show(this: T): string {
    const shown = (value: unknown) => (typeof value === "string" ? JSON.stringify(value) : String(value));
    return `${name} {${listOf(this).map(([key, value]) => ` ${shown(key)} => ${shown(value)}`).join(",")} }`;
  }
  Object.assign(kind.prototype, methods);
  Object.defineProperties(kind.prototype, {
    [Symbol.iterator]: { value: methods.entries, writable: true, configurable: true },
    [INSPECT]: { value: show, writable: true, configurable: true },
  });
}
