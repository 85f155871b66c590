// Finds the properties of an object that its message has no field for. The codec leaves them out, and TypeScript looks
// for them only in some literals.

import { messageTypes } from "#codec";
import { Call } from "../call.js";
import { type Declaration, declarationOf, type Properties, propertiesOf } from "../protobuf/properties.js";
import type { Field } from "../protobuf/types.js";
import { similarName } from "../similar-name.js";
import { describeUnsent } from "./calls.js";

/** The search counts against the deadline of a command. So it ends after so many objects, and so many of each list. */
const OBJECTS_MAX = 100;
const ELEMENTS_MAX = 10;
/** Each property without a field costs a look at all message types. */
const UNKNOWN_PROPERTIES_MAX = 50;

interface Part {
  /** Empty, or like `items[].`. */
  prefix: string;
  typeName: string;
  fields: Declaration;
  value: unknown;
}

/** An object literal in the user's code. */
export interface WrittenLiteral {
  names: string[];
  /** It also has a spread, or a computed name. */
  hasMore: boolean;
}

/** Empty in the test kit, which runs code that no build has seen. */
let literals: readonly WrittenLiteral[] = [];

export function knowLiterals(all: readonly WrittenLiteral[]): void {
  literals = all;
}

/** A sentence for each. */
export function droppedProperties(typeName: string, fields: Declaration, value: object): Set<string> {
  const found = new Set<string>();
  const parts: Part[] = [{ prefix: "", typeName, fields, value }];
  let unknown = 0;
  // The loop also visits the parts that are added meanwhile.
  for (const part of parts) {
    // The codec refuses what is no object.
    if (typeof part.value !== "object" || part.value === null) continue;
    const properties = propertiesOf(part.fields);
    if (part.value instanceof Call) {
      const describesCall = properties.has("service") && properties.has("method");
      if (!describesCall) found.add(describeUnsent(part.value, `a ${part.typeName}`));
      continue;
    }
    const kind = builtInKindOf(part.value);
    if (kind) {
      const subject = part.prefix ? `the property ${part.prefix.slice(0, -1)}` : "a value";
      found.add(`${subject} is ${kind} instead of a ${part.typeName}, so its content is dropped: convert it`);
      continue;
    }
    const keys = Object.keys(part.value);
    for (const key of keys) {
      if (key.startsWith("$")) continue;
      const inner: unknown = Reflect.get(part.value, key);
      const candidates = properties.get(key);
      const field = candidates && fieldFor(candidates, inner);
      if (field) {
        parts.push(...partsIn(part.prefix + key, field, inner).slice(0, OBJECTS_MAX - parts.length));
        continue;
      }
      const text = candidates ? unknownCase(part, key, candidates, inner) : unknownProperty(part, keys, key, inner);
      if (text) found.add(text);
      if (!candidates) unknown += 1;
      if (unknown === UNKNOWN_PROPERTIES_MAX) return found;
    }
  }
  return found;
}

export function describeDropped(path: string, typeName: string, meant: string | undefined): string {
  const cure = meant ? `did you mean ${meant}?` : "add the field to the .proto, or leave the property out";
  return `the property ${path} is dropped, because ${typeName} has no such field: ${cure}`;
}

/** The codec takes these objects for messages, and finds no fields in them. */
function builtInKindOf(value: object): string | undefined {
  if (Array.isArray(value) || ArrayBuffer.isView(value)) return "an array";
  if (value instanceof Map) return "a Map";
  if (value instanceof Set) return "a Set";
  return value instanceof Date ? "a Date" : undefined;
}

/** Undefined if the value chooses no field of a oneof. */
function fieldFor(candidates: readonly Field[], value: unknown): Field | undefined {
  const chosen = (value as { case?: unknown } | undefined)?.case;
  return candidates.find(([, name, , label]) => label !== "oneof" || name === chosen);
}

function partsIn(path: string, [, name, type, label]: Field, given: unknown): Part[] {
  if (typeof type === "string") return [];
  const part = (prefix: string, value: unknown): Part => {
    return { prefix, typeName: type.$type, fields: declarationOf(type), value };
  };
  if (label === "oneof") return [part(`${path}.${name}.`, (given as { value: unknown }).value)];
  if (label !== "repeated" && label !== "map") return [part(`${path}.`, given)];
  // The codec refuses any other collection.
  if (!Array.isArray(given) && !(given instanceof Map)) return [];
  const parts: Part[] = [];
  for (const element of given.values()) {
    if (parts.push(part(`${path}[].`, element)) === ELEMENTS_MAX) break;
  }
  return parts;
}

function unknownCase({ prefix, typeName }: Part, key: string, cases: readonly Field[], given: unknown): string {
  if (given === undefined || given === null) return "";
  const isCleared = typeof given === "object" && "case" in given && given.case === undefined;
  if (isCleared) return "";
  const dropped = `the property ${prefix}${key} is dropped`;
  if (given instanceof Promise) return `${dropped}, because it is a promise: write \`await\` before it`;
  const names = cases.map(([, name]) => `"${name}"`).join(" | ");
  return `${dropped}, because it names no case of that oneof of ${typeName}: write { case: ${names}, value: .. }`;
}

function unknownProperty(
  { prefix, typeName, fields, value }: Part,
  keys: string[],
  key: string,
  given: unknown,
): string {
  const owner = value as object;
  if (typeof given === "function") return "";
  const properties = propertiesOf(fields);
  const oneof = fields().find(([, name, , label]) => label === "oneof" && name === key)?.[4];
  const meant = oneof ? `${oneof}: { case: "${key}", value: .. }` : similarName(key, properties.keys());
  const isMisspelt = meant !== undefined && !(meant in owner);
  if (!isMisspelt && isOfOtherMessage(owner, keys, key, properties) && !isWritten(keys, key)) return "";
  // An object of a class has more than its message on purpose.
  const isLiteral = Object.getPrototypeOf(owner) === Object.prototype;
  const isLost = isLiteral && given !== undefined;
  return meant || isLost ? describeDropped(prefix + key, typeName, meant) : "";
}

/** Whether the property came with a whole message of another type, as in `Lent({ ...command })`. */
function isOfOtherMessage(owner: object, keys: string[], key: string, wanted: Properties): boolean {
  return messageTypes.some((type) => {
    const properties = propertiesOf(declarationOf(type));
    if (!properties.has(key) || !hasAll(owner, properties)) return false;
    // Many messages have a single field such as `id`, and any object with that property has all their fields.
    if (properties.size === 1) return keys.every((name) => name === key || name === "$type");
    // A spread leaves its properties side by side, unless it overwrites some, as in `{ ...state, ...command }`.
    return areAdjacent(keys, properties) || hasAll(owner, wanted);
  });
}

/** Whether a literal that names the property makes an object with just these keys. */
function isWritten(keys: string[], key: string): boolean {
  return literals.some(({ names, hasMore }) => {
    if (!names.includes(key)) return false;
    if (!hasMore) return names.join() === keys.join();
    // `{ ...state, id }` somewhere in the code says nothing about a request that is passed on as it came.
    return names.every((name) => keys.includes(name)) && !isWholeMessage(keys);
  });
}

function isWholeMessage(keys: string[]): boolean {
  const own = keys.filter((name) => name !== "$type");
  return messageTypes.some((type) => {
    const properties = propertiesOf(declarationOf(type));
    return own.length === properties.size && own.every((name) => properties.has(name));
  });
}

function hasAll(owner: object, properties: Properties): boolean {
  return [...properties.keys()].every((name) => name in owner);
}

function areAdjacent(keys: string[], properties: Properties): boolean {
  const first = keys.findIndex((name) => properties.has(name));
  return keys.slice(first, first + properties.size).every((name) => properties.has(name));
}
