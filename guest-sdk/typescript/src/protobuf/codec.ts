// Protobuf and UTF-8 in Node, for tests without a host. In a component, `#codec` is `guest/codec.ts` instead.

import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import type { Field, MessageType, MessageWatcher, Scalar } from "./types.js";

/** Messages are nested at most so deep, as in the host. */
const DEPTH_MAX = 100;

const [ENCODER, DECODER] = [new TextEncoder(), new TextDecoder("utf-8", { fatal: true, ignoreBOM: true })];

export function utf8(text: string): Uint8Array {
  return ENCODER.encode(text);
}

/** Null if the bytes are not UTF-8. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return DECODER.decode(bytes);
  } catch {
    return null;
  }
}

/** Invalid bytes become U+FFFD. A byte order mark stays. */
export function lenientText(bytes: Uint8Array): string {
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}

const FIELDS = new WeakMap<object, () => readonly Field[]>();

/** All that have been declared. */
export const messageTypes: MessageType[] = [];

let watcher: MessageWatcher | undefined;

export function watchMessages(next: MessageWatcher): void {
  watcher = next;
}

/** Declares a message type. The fields are given by a function, because types may contain each other. */
export function message<T extends object, N extends string>(name: N, fields: () => readonly Field[]): MessageType<T, N> {
  const refuseWhole = (value: unknown): never => {
    throw new TypeError(`a ${name} is an object, not ${description(value)}`);
  };
  const watched = (value: object): object => {
    watcher?.(name, fields, value);
    return value;
  };
  const type: any = (init: object = {}) => (init instanceof Promise ? refuseWhole(init) : { ...create(type, watched(init), 0), $type: name });
  type.$type = name;
  type.$fields = fields;
  type.encode = (value: unknown) => (isObject(value) ? encode(type, watched(value), 0) : refuseWhole(value));
  type.decode = (bytes: Uint8Array) => {
    try {
      return decode(type, bytes, 0);
    } catch (error) {
      throw new Error(`not a valid ${name}: ${(error as Error).message}`);
    }
  };
  let known: readonly Field[] | undefined;
  FIELDS.set(type, () => (known ??= fields().map((field) => (field[3] === "map" ? withEntries(name, field) : field))));
  messageTypes.push(type);
  return type;
}

/** Reads the fields of a type, which otherwise happens at its first use. */
export function prepare(type: MessageType<any>): void {
  fieldsOf(type, 0);
}

function fieldsOf(type: MessageType, depth: number): readonly Field[] {
  const fields = FIELDS.get(type);
  if (!fields) throw new TypeError("a message type comes from the code that `stead build` generates");
  if (depth > DEPTH_MAX) throw new TypeError(`a ${type.$type} is nested more than ${DEPTH_MAX} deep`);
  return fields();
}

/** A map is a list of messages with a key and a value. */
function withEntries(owner: string, [number, name, value, , key]: Field): Field {
  return [number, name, message(`${owner}.${name}`, () => [[1, "key", key as Scalar, "required"], [2, "value", value, "required"]]), "map"];
}

interface Kind {
  wanted: string;
  fits(value: any): boolean;
  zero(): unknown;
}

/** A promise would pass for a message without fields. */
const isObject = (value: unknown): value is object => typeof value === "object" && value !== null && !(value instanceof Promise);
const NUMBER: Kind = { wanted: "a number", fits: (v) => typeof v === "number", zero: () => 0 };
const I32: Kind = { wanted: "an integer of 32 bits", fits: (v) => NUMBER.fits(v) && (v | 0) === v, zero: () => 0 };
const U32: Kind = { wanted: "an integer of 32 bits from 0 on", fits: (v) => NUMBER.fits(v) && v >>> 0 === v, zero: () => 0 };
const I64: Kind = { wanted: "a bigint of 64 bits", fits: (v) => typeof v === "bigint" && BigInt.asIntN(64, v) === v, zero: () => 0n };
const U64: Kind = { wanted: "a bigint of 64 bits from 0n on", fits: (v) => typeof v === "bigint" && BigInt.asUintN(64, v) === v, zero: () => 0n };

const SCALARS: Record<Scalar, readonly [Kind, WireType]> = {
  double: [NUMBER, WireType.Bit64],
  float: [NUMBER, WireType.Bit32],
  bool: [{ wanted: "a boolean", fits: (v) => typeof v === "boolean", zero: () => false }, WireType.Varint],
  enum: [I32, WireType.Varint],
  int32: [I32, WireType.Varint],
  uint32: [U32, WireType.Varint],
  sint32: [I32, WireType.Varint],
  fixed32: [U32, WireType.Bit32],
  sfixed32: [I32, WireType.Bit32],
  int64: [I64, WireType.Varint],
  uint64: [U64, WireType.Varint],
  sint64: [I64, WireType.Varint],
  fixed64: [U64, WireType.Bit64],
  sfixed64: [I64, WireType.Bit64],
  string: [{ wanted: "a string", fits: (v) => typeof v === "string", zero: () => "" }, WireType.LengthDelimited],
  bytes: [{ wanted: "a Uint8Array", fits: (v) => v instanceof Uint8Array, zero: () => new Uint8Array() }, WireType.LengthDelimited],
};

const wireTypeOf = ([, , type]: Field) => (typeof type === "string" ? SCALARS[type][1] : WireType.LengthDelimited);
const propertyOf = ([, name, , label, oneof]: Field) => (label === "oneof" ? oneof! : name);
const isList = ([, , , label]: Field) => label === "repeated" || label === "packed" || label === "map";

function description(value: unknown): string {
  if (value instanceof Promise) return "a promise: write `await` before it";
  return typeof value === "bigint" ? `${value}n` : typeof value === "number" || value === null ? `${value}` : typeof value;
}

function refuse(owner: MessageType, [, name]: Field, wanted: string, value: unknown): never {
  throw new TypeError(`${owner.$type}.${name} takes ${wanted}, not ${description(value)}`);
}

/** The values that a property has for a field: none, one, or those of a list. */
function valuesOf(owner: MessageType, field: Field, given: any): unknown[] {
  const [, name, type, label] = field;
  const isOptional = label === "optional" || (!label && typeof type !== "string");
  if (given === undefined || (given === null && isOptional)) return [];
  if (label === "oneof") return given?.case === name ? [given.value] : [];
  if (label === "map") return given instanceof Map ? Array.from(given, ([key, value]) => ({ key, value })) : refuse(owner, field, "a Map", given);
  if (isList(field)) return Array.isArray(given) ? [...given] : refuse(owner, field, "an array", given);
  return [given];
}

function store(made: any, field: Field, value: any): void {
  const [, name, , label] = field;
  if (label === "map") made[name].set(value.key, value.value);
  else if (isList(field)) made[name].push(value);
  else made[propertyOf(field)] = label === "oneof" ? { case: name, value } : value;
}

function defaults(owner: MessageType, depth: number): object {
  const of = (field: Field) => {
    const [, , type, label] = field;
    if (isList(field)) return label === "map" ? new Map() : [];
    if (typeof type !== "string") return label === "required" ? defaults(type, depth + 1) : undefined;
    return label === "optional" || label === "oneof" ? undefined : SCALARS[type][0].zero();
  };
  return Object.fromEntries(fieldsOf(owner, depth).map((field) => [propertyOf(field), of(field)]));
}

function create(owner: MessageType, init: any, depth: number): object {
  const made = defaults(owner, depth);
  for (const field of fieldsOf(owner, depth)) {
    const type = field[2];
    for (const value of valuesOf(owner, field, init[propertyOf(field)] ?? undefined)) {
      store(made, field, typeof type !== "string" && isObject(value) ? create(type, value, depth + 1) : value);
    }
  }
  return made;
}

function encode(owner: MessageType, message: any, depth: number): Uint8Array {
  const writer = new BinaryWriter();
  for (const field of fieldsOf(owner, depth)) {
    const [number, , type, label] = field;
    const write = (to: BinaryWriter, value: any): BinaryWriter => {
      if (typeof type !== "string") return isObject(value) ? to.bytes(encode(type, value, depth + 1)) : refuse(owner, field, "an object", value);
      const [{ fits, wanted }] = SCALARS[type];
      if (!fits(value)) refuse(owner, field, wanted, value);
      return to[type === "enum" ? "int32" : type]((type === "float" ? Math.fround(value) : value) as never);
    };
    const values = valuesOf(owner, field, message[propertyOf(field)]);
    if (label === "packed") {
      if (values.length > 0) values.reduce(write, writer.tag(number, WireType.LengthDelimited).fork()).join();
      continue;
    }
    for (const value of values) {
      const bytes = write(new BinaryWriter(), value).finish();
      // The default of every type, and nothing else, is encoded as zeros.
      if (label || typeof type !== "string" || bytes.some(Boolean)) writer.tag(number, wireTypeOf(field)).raw(bytes);
    }
  }
  return writer.finish();
}

function decode(owner: MessageType, bytes: Uint8Array, depth: number): object {
  const read = (from: BinaryReader, [, , type]: Field) => {
    if (typeof type !== "string") return decode(type, from.bytes(), depth + 1);
    if (type === "bytes") return Uint8Array.from(from.bytes());
    if (type !== "string") return from[type === "enum" ? "int32" : type]();
    const text = textOf(from.bytes());
    if (text === null) throw new Error("a string in it is not UTF-8");
    return text;
  };
  const made = defaults(owner, depth);
  // By property: a message may come in several parts, which are merged.
  const pending = new Map<string, { field: Field; parts: Uint8Array[] }>();
  for (const reader = new BinaryReader(bytes); reader.pos < reader.len; ) {
    const [number, wireType] = reader.tag();
    const field = fieldsOf(owner, depth).find((field) => field[0] === number);
    if (field && wireType === wireTypeOf(field)) {
      if (pending.get(propertyOf(field))?.field !== field) pending.delete(propertyOf(field));
      if (typeof field[2] !== "string" && !isList(field)) {
        if (!pending.has(propertyOf(field))) pending.set(propertyOf(field), { field, parts: [] });
        pending.get(propertyOf(field))!.parts.push(reader.bytes());
        continue;
      }
      store(made, field, read(reader, field));
    } else if (field && wireType === WireType.LengthDelimited && isList(field)) {
      for (const packed = new BinaryReader(reader.bytes()); packed.pos < packed.len; ) store(made, field, read(packed, field));
    } else {
      reader.skip(wireType, number);
    }
  }
  for (const { field, parts } of pending.values()) store(made, field, decode(field[2] as MessageType, joined(parts), depth + 1));
  return made;
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  return parts.reduce((writer, part) => writer.raw(part), new BinaryWriter()).finish();
}
