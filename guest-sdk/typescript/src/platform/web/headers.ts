// As in Node, no name is forbidden: a server may set `cookie` and read `set-cookie`.

import { expose, isObject, required } from "./idl.js";
import { TOKEN, trimmed } from "./mime.js";
import { byName, iterable, type Pair, pairsOf } from "./pairs.js";

/** Forbids changes, as for the headers of a fetched response. */
export let freeze: (headers: Headers) => Headers;
export let copyOf: (headers: Headers) => Headers;
/** The headers of lines that the host has checked. */
export let trusted: (lines: readonly { name: string; value: string }[]) => Headers;
/** A line for each value, in the order in which the names were added. */
export let linesOf: <T>(headers: Headers, lineOf: (name: string, value: string) => T) => T[];

/** Valid names, each with its lower case. The interpreter finds a name much faster than it checks one. */
const NAMES = new Map<unknown, string>();
const NAMES_MAX = 256;
/** A value that is valid, and needs no trimming. */
const PLAIN = /^[!-~][ -~]*$/;

function nameOf(value: unknown): string {
  const known = NAMES.get(value);
  if (known) return known;
  const name = `${value}`;
  if (!TOKEN.test(name)) throw new TypeError(`${JSON.stringify(name)} is an invalid header name`);
  if (NAMES.size < NAMES_MAX) NAMES.set(name, name.toLowerCase());
  return name.toLowerCase();
}

function valueOf(name: string, value: unknown): string {
  if (typeof value === "string" && PLAIN.test(value) && !value.endsWith(" ")) return value;
  const text = trimmed(`${value}`);
  // The value may be a key, so the error does not show it.
  if (/[\0\r\n\u0100-\uffff]/.test(text)) throw new TypeError(`the value of the header ${name} has a line break, a zero or a character beyond U+00FF`);
  return text;
}

const combined = (name: string, values: readonly string[]) => (values.length === 1 ? values[0]! : values.join(name === "cookie" ? "; " : ", "));

/** Copies of headers share their lists, so none is changed. */
function put(values: Map<string, readonly string[]>, name: string, value: string): void {
  const earlier = values.get(name);
  values.set(name, earlier ? [...earlier, value] : [value]);
}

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
      const copy = new Headers(headers);
      copy.#isFrozen = headers.#isFrozen;
      return copy;
    };
    trusted = (lines) => {
      const headers = new Headers();
      for (let at = 0; at < lines.length; at++) put(headers.#values, lines[at]!.name, lines[at]!.value);
      return headers;
    };
    linesOf = (headers, lineOf) => {
      const lines: ReturnType<typeof lineOf>[] = [];
      headers.#values.forEach((values, name) => {
        for (let at = 0; at < values.length; at++) lines.push(lineOf(name, values[at]!));
      });
      return lines;
    };
  }

  constructor(init: object | undefined = undefined) {
    if (init === undefined) return;
    if (!isObject(init)) throw new TypeError("headers must be an object, or a list of names and values");
    if (#values in init && Reflect.get(init, Symbol.iterator) === Reflect.get(Headers.prototype, Symbol.iterator)) {
      init.#values.forEach((values, name) => this.#values.set(name, values));
      return;
    }
    const pairs = pairsOf(init, "Headers");
    for (let at = 0; at < pairs.length; at++) this.#add(pairs[at]![0], pairs[at]![1]);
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
    put(this.#changed(), key, text);
  }

  #changed(): Map<string, readonly string[]> {
    if (this.#isFrozen) throw new TypeError("these headers are immutable; change a copy: new Headers(headers)");
    this.#sorted = undefined;
    return this.#values;
  }
}
expose(Headers, "Headers");
