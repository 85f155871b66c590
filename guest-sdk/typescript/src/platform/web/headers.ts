// As in Node, no name is forbidden: a server may set `cookie` and read `set-cookie`.

import { expose, isObject, required } from "./idl.js";
import { TOKEN, trimmed } from "./mime.js";
import { byName, iterable, type Pair, pairsOf } from "./pairs.js";

/** Forbids changes, as for the headers of a fetched response. */
export let freeze: (headers: Headers) => Headers;
export let copyOf: (headers: Headers) => Headers;

function nameOf(value: unknown): string {
  const name = `${value}`;
  if (!TOKEN.test(name)) throw new TypeError(`${JSON.stringify(name)} is an invalid header name`);
  return name.toLowerCase();
}

function valueOf(name: string, value: unknown): string {
  const text = trimmed(`${value}`);
  // The value may be a key, so the error does not show it.
  if (/[\0\r\n\u0100-\uffff]/.test(text)) throw new TypeError(`the value of the header ${name} has a line break, a zero or a character beyond U+00FF`);
  return text;
}

const combined = (name: string, values: readonly string[]) => values.join(name === "cookie" ? "; " : ", ");

export class Headers {
  #values = new Map<string, readonly string[]>();
  #sorted: Pair[] | undefined;
  #isFrozen = false;

  static {
    const pairs = ([name, values]: Pair<readonly string[]>) => (name === "set-cookie" ? values : [combined(name, values)]).map((value): Pair => [name, value]);
    iterable(this, "Headers", (owner) => (owner.#sorted ??= [...owner.#values].sort(byName).flatMap(pairs)));
    freeze = (headers) => {
      headers.#isFrozen = true;
      return headers;
    };
    copyOf = (headers) => {
      const copy = new Headers();
      copy.#values = new Map(headers.#values);
      copy.#isFrozen = headers.#isFrozen;
      return copy;
    };
  }

  constructor(init: object | undefined = undefined) {
    if (init === undefined) return;
    if (!isObject(init)) throw new TypeError("headers must be an object, or a list of names and values");
    for (const [name, value] of pairsOf(init, "Headers")) this.#add(name, value);
  }

  append(name: string, value: string): void {
    required(arguments.length, 2, "Headers.append");
    this.#add(name, value);
  }

  delete(name: string): void {
    required(arguments.length, 1, "Headers.delete");
    this.#changed().delete(nameOf(name));
  }

  get(name: string): string | null {
    required(arguments.length, 1, "Headers.get");
    const key = nameOf(name);
    const values = this.#values.get(key);
    return values ? combined(key, values) : null;
  }

  getSetCookie(): string[] {
    return [...(this.#values.get("set-cookie") ?? [])];
  }

  has(name: string): boolean {
    required(arguments.length, 1, "Headers.has");
    return this.#values.has(nameOf(name));
  }

  set(name: string, value: string): void {
    required(arguments.length, 2, "Headers.set");
    const key = nameOf(name);
    const text = valueOf(key, value);
    this.#changed().set(key, [text]);
  }

  #add(name: unknown, value: unknown): void {
    const key = nameOf(name);
    const text = valueOf(key, value);
    this.#changed().set(key, [...(this.#values.get(key) ?? []), text]);
  }

  #changed(): Map<string, readonly string[]> {
    if (this.#isFrozen) throw new TypeError("these headers are immutable; change a copy: new Headers(headers)");
    this.#sorted = undefined;
    return this.#values;
  }
}
expose(Headers, "Headers");
