// The names and values behind `Headers`. Most responses are sent without anybody asking for that object.

import { TOKEN, trimmed } from "./mime.js";
import { pairsOf } from "./pairs.js";

/**
 * The value or values for each name in lower case. It has no prototype, and costs the engine less than a Map.
 * Copies share their lists, so none is changed.
 */
export type Fields = Record<string, string | readonly string[]>;

/** Valid names, each with its lower case. The interpreter finds a name much faster than it checks one. */
const NAMES = new Map<unknown, string>();
const NAMES_MAX = 256;
/** A value that is valid, and needs no trimming. */
const PLAIN = /^[!-~][ -~]*$(?<! )/;

const { create, getOwnPropertySymbols, keys } = Object;
const { iterator } = Symbol;

export function noFields(): Fields {
  return create(null);
}

export function nameOf(value: unknown): string {
  return NAMES.get(value) ?? checkedName(`${value}`);
}

function checkedName(name: string): string {
  if (!TOKEN.test(name)) throw new TypeError(`${JSON.stringify(name)} is an invalid header name`);
  if (NAMES.size < NAMES_MAX) NAMES.set(name, name.toLowerCase());
  return name.toLowerCase();
}

export function valueOf(name: string, value: unknown): string {
  if (typeof value === "string" && PLAIN.test(value)) return value;
  const text = trimmed(`${value}`);
  if (!/[\0\r\n]/.test(text)) return text;
  // The value may be a key, so the error does not show it.
  throw new TypeError(`the value of the header ${name} has a line break or a zero`);
}

export function listOf(values: Fields[string] = []): readonly string[] {
  return typeof values === "string" ? [values] : values;
}

export function combined(name: string, values: Fields[string]): string {
  return typeof values === "string" ? values : values.join(name === "cookie" ? "; " : ", ");
}

/** The name and the value have been checked. */
export function put(fields: Fields, name: string, value: string): void {
  fields[name] = fields[name] === undefined ? value : [...listOf(fields[name]), value];
}

/** Reads an object of names and values, or an iterable of pairs. */
export function readFields(init: object): Fields {
  const fields: Fields = create(null);
  const record = init as Record<PropertyKey, unknown>;
  if (record[iterator] == null && getOwnPropertySymbols(init).length === 0) {
    const given = keys(init);
    for (let at = 0; at < given.length; at++) {
      const name = nameOf(given[at]);
      put(fields, name, valueOf(name, record[given[at]!]));
    }
    return fields;
  }
  for (const pair of pairsOf(init, "Headers")) {
    const name = nameOf(pair[0]);
    put(fields, name, valueOf(name, pair[1]));
  }
  return fields;
}
