// One encoding for equal messages: prost's, so that all SDKs agree on the elements of a set.

import { message, prepare } from "#codec";
import { declarationOf } from "./properties.js";
import type { Field, MessageType, Scalar } from "./types.js";

type Fields = Record<string, unknown>;

export const declared = (type: MessageType) => declarationOf(type)();

const ORDERED = new WeakMap<MessageType, MessageType>();

/** Converts any encoding of a message to the canonical one. */
export function canonical(type: MessageType): (bytes: Uint8Array) => Uint8Array {
  if (hasOneEncoding(type)) return (bytes) => bytes;
  const target = ordered(type);
  prepare(target);
  return (bytes) => target.encode(normalised(type, type.decode(bytes) as Fields));
}

export function hasOneEncoding(type: MessageType, seen = new Set<MessageType>()): boolean {
  if (seen.has(type)) return true;
  seen.add(type);
  const fields = declared(type);
  const sorted = inOrder(fields);
  return fields.every((field, at) => {
    const [number, , of, label] = field;
    // Python encodes the members of a oneof by their own numbers.
    if (at > 0 && number < fields[at - 1]![0]) return false;
    return field === sorted[at] && label !== "map" && (typeof of === "string" ? of !== "float" && of !== "double" : hasOneEncoding(of, seen));
  });
}

/** By number. The members of a oneof have the place of its lowest one. */
function inOrder(fields: readonly Field[]): Field[] {
  const place = ([number, , , label, oneof]: Field) =>
    label === "oneof" ? Math.min(...fields.filter((other) => other[3] === label && other[4] === oneof).map((other) => other[0])) : number;
  return [...fields].sort((a, b) => place(a) - place(b));
}

/** The type with its fields in order, and with lists of entries in place of its maps. */
function ordered(type: MessageType): MessageType {
  const converted = (field: Field): Field => {
    const [number, name, given, label, detail] = field;
    const of = typeof given === "string" ? given : ordered(given);
    if (label !== "map") return Object.assign([...field], { 2: of }) as unknown as Field;
    return [number, name, message(`${type.$type}.${name}`, () => [[1, "key", detail as Scalar], [2, "value", of]]), "repeated"];
  };
  if (!ORDERED.has(type)) ORDERED.set(type, message(type.$type, () => inOrder(declared(type)).map(converted)));
  return ORDERED.get(type)!;
}

function normalised(type: MessageType, fields: Fields): Fields {
  for (const [, name, of, label, oneof] of declared(type)) {
    const one = (value: unknown) => (typeof of === "string" || value === undefined ? value : normalised(of, value as Fields));
    // As a default, -0 is left out like 0, and so is an empty message in a map.
    const implicit = (value: unknown) => (value === 0 ? 0 : one(value));
    const isEmpty = (value: unknown) => typeof of !== "string" && ordered(of).encode(value as Fields).length === 0;
    if (label === "map") {
      const entries = Array.from(fields[name] as Map<Key, unknown>, ([key, value]) => ({ key, value: implicit(value) }));
      fields[name] = entries.sort((a, b) => compare(a.key, b.key)).map(({ key, value }) => (isEmpty(value) ? { key } : { key, value }));
    } else if (label === "oneof") {
      const chosen = fields[oneof!] as { case: string; value: unknown } | undefined;
      if (chosen?.case === name) chosen.value = one(chosen.value);
    } else if (label === "repeated" || label === "packed") {
      fields[name] = (fields[name] as unknown[]).map(one);
    } else {
      fields[name] = (label ? one : implicit)(fields[name]);
    }
  }
  return fields;
}

type Key = string | number | bigint | boolean;

/** Texts by their code points, which `<` does not compare. */
function compare(a: Key, b: Key): number {
  if (typeof a !== "string" || typeof b !== "string") return a < b ? -1 : 1;
  let at = 0;
  while (at < a.length && a[at] === b[at]) at++;
  return (a.codePointAt(at) ?? -1) - (b.codePointAt(at) ?? -1);
}
