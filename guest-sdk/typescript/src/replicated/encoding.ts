// As in all SDKs, texts and bytes are stored as they are. A number or a boolean is field 1 of a message.

import { message, prepare, textOf, utf8 } from "#codec";
import { canonical, hasOneEncoding } from "../protobuf/canonical.js";
import type { Init, MessageOf, MessageType } from "../protobuf/types.js";
import { Search } from "./search.js";

interface Scalars {
  string: string;
  bytes: Uint8Array;
  bool: boolean;
  int32: number;
  uint32: number;
  float: number;
  double: number;
  int64: bigint;
  uint64: bigint;
}

const WRAPPED = ["bool", "int32", "uint32", "float", "double", "int64", "uint64"];

/** The type of keys, elements or values: a message type, or the name of a type of protobuf. */
export type ElementType = keyof Scalars | MessageType<any>;
export type ElementOf<T extends ElementType> = T extends keyof Scalars ? Scalars[T] : MessageOf<T>;

/** As in a .proto. */
export const nameOf = (type: ElementType): string => (typeof type === "function" ? type.$type : type);

export interface Encoding<T> {
  encode(value: Init<T>): Uint8Array;
  decode(bytes: Uint8Array): T;
}

/** The stored elements of one set, or the keys of one map. */
export interface StoredKeys {
  has(bytes: Uint8Array): boolean;
  next(after: Uint8Array | null): Uint8Array | undefined;
}

/** For the elements of a set and the keys of a map, which the host compares by their bytes. */
export interface KeyEncoding<T> {
  /** The bytes of an equal value that is stored, or else the canonical ones. */
  encode(value: Init<T>, stored: () => StoredKeys): Uint8Array;
  /** Removes every encoding of a value, and returns whether there was one. */
  remove(value: Init<T>, stored: () => StoredKeys, remove: (bytes: Uint8Array) => boolean): boolean;
  decode(bytes: Uint8Array): T;
}

export function keyEncodingOf<T>(type: ElementType): KeyEncoding<T> {
  const { encode, decode } = encodingOf(type);
  const isPlain = typeof type === "function" ? hasOneEncoding(type) : type !== "float" && type !== "double";
  if (isPlain) return { encode: (value) => encode(value), remove: (value, _stored, remove) => remove(encode(value)), decode };
  const convert = typeof type === "function" ? canonical(type) : (bytes: Uint8Array) => encode(decode(bytes) + 0);
  const isEqual = (key: Uint8Array, usual: Uint8Array): boolean => {
    try {
      return key.length >= usual.length && isSame(convert(key), usual);
    } catch {
      // An unreadable key must not fail the use of another one.
      return false;
    }
  };
  const equalKeys = (usual: Uint8Array, keys: StoredKeys): Uint8Array[] =>
    new Search(usual).candidates((after) => keys.next(after)).filter((key) => isEqual(key, usual));
  return {
    encode(value, stored) {
      const keys = stored();
      const given = encode(value);
      if (keys.has(given)) return given;
      const usual = convert(given);
      if (keys.has(usual)) return usual;
      return equalKeys(usual, keys)[0] ?? usual;
    },
    remove(value, stored, remove) {
      const given = encode(value);
      let existed = remove(given);
      for (const key of equalKeys(convert(given), stored())) existed = remove(key) || existed;
      return existed;
    },
    decode,
  };
}

function isSame(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && one.every((byte, at) => byte === other[at]);
}

function refuse(text: string): never {
  throw new TypeError(`replicated data ${text}`);
}

export function encodingOf(type: ElementType): Encoding<any> {
  if (type === "string") {
    return {
      encode: (value) => (typeof value === "string" ? utf8(value) : refuse(`take a string here, not ${typeof value}`)),
      decode: (bytes) => textOf(bytes) ?? refuse("cannot be read as a string: they were written with another type"),
    };
  }
  if (type === "bytes") {
    return {
      encode: (value) => (value instanceof Uint8Array ? value.slice() : refuse(`take a Uint8Array here, not ${typeof value}`)),
      decode: (bytes) => bytes,
    };
  }
  if (typeof type === "function") {
    prepare(type);
    return type;
  }
  if (!WRAPPED.includes(type)) refuse(`have no type ${type}: use a message type, or one of string, bytes, ${WRAPPED.join(", ")}`);
  const wrapper = message<{ value: any }, string>(type, () => [[1, "value", type]]);
  return { encode: (value) => wrapper.encode({ value: value ?? null }), decode: (bytes) => wrapper.decode(bytes).value };
}
