// As in Node, no name is forbidden: a server may set `cookie` and read `set-cookie`.

import { combined, type Fields, listOf, nameOf, noFields, put, readFields, valueOf } from "./fields.js";
import { expose, INTERNAL, isObject, required } from "./idl.js";
import { iterable, type Pair } from "./pairs.js";

/** Forbids changes, as for the headers of a fetched response. */
export let freeze: (headers: Headers) => Headers;
export let copyOf: (headers: Headers) => Headers;
/** The headers' own fields, to be read only. */
export let fieldsIn: (headers: Headers) => Fields;
/** New fields, from any argument that the constructor takes. */
export let fieldsFrom: (init: unknown) => Fields;
let changedFields: (headers: Headers) => Fields;

function sortedPairs(fields: Fields): Pair[] {
  const pairs: Pair[] = [];
  for (const name of Object.keys(fields).sort()) {
    if (name === "set-cookie") for (const value of listOf(fields[name])) pairs.push([name, value]);
    else pairs.push([name, combined(name, fields[name]!)]);
  }
  return pairs;
}

export class Headers {
  readonly #fields: Fields;
  #sorted: Pair[] | undefined;
  #isFrozen = false;

  static {
    iterable(this, "Headers", (owner) => (owner.#sorted ??= sortedPairs(owner.#fields)));
    freeze = (headers) => {
      headers.#isFrozen = true;
      return headers;
    };
    copyOf = (headers) => {
      const copy = new Headers(headers);
      copy.#isFrozen = headers.#isFrozen;
      return copy;
    };
    fieldsIn = (headers) => headers.#fields;
    fieldsFrom = (init) => {
      if (init === undefined) return noFields();
      if (!isObject(init)) throw new TypeError("headers must be an object, or a list of names and values");
      if (#fields in init && Reflect.get(init, Symbol.iterator) === Reflect.get(Headers.prototype, Symbol.iterator)) {
        return Object.assign(noFields(), init.#fields);
      }
      return readFields(init);
    };
    changedFields = (headers) => {
      if (headers.#isFrozen) throw new TypeError("these headers are immutable; change a copy: new Headers(headers)");
      headers.#sorted = undefined;
      return headers.#fields;
    };
  }

  constructor(init: object | typeof INTERNAL | undefined = undefined, fields?: Fields) {
    this.#fields = init === INTERNAL ? fields! : fieldsFrom(init);
  }

  append(name: string, value: string): void {
    required(arguments.length, 2, "Headers.append");
    const key = nameOf(name);
    const text = valueOf(key, value);
    put(changedFields(this), key, text);
  }

  delete(name: string): void {
    required(arguments.length, 1, "Headers.delete");
    delete changedFields(this)[nameOf(name)];
  }

  get(name: string): string | null {
    required(arguments.length, 1, "Headers.get");
    const key = nameOf(name);
    const values = this.#fields[key];
    return values === undefined ? null : combined(key, values);
  }

  getSetCookie(): string[] {
    return [...listOf(this.#fields["set-cookie"])];
  }

  /** Of workerd, and older than `getSetCookie`. */
  getAll(name: string): string[] {
    if (nameOf(name) !== "set-cookie") throw new TypeError("Headers.getAll is only for set-cookie; use get");
    return this.getSetCookie();
  }

  has(name: string): boolean {
    required(arguments.length, 1, "Headers.has");
    return this.#fields[nameOf(name)] !== undefined;
  }

  set(name: string, value: string): void {
    required(arguments.length, 2, "Headers.set");
    const key = nameOf(name);
    const text = valueOf(key, value);
    changedFields(this)[key] = text;
  }
}
expose(Headers, "Headers");
