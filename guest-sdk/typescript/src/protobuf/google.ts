// The types of google/protobuf/*.proto, which generated code uses too.

import { message } from "#codec";
import type { Events, Init, MessageType } from "./types.js";

export interface Empty {}
export const Empty = /* @__PURE__ */ message<Empty, "google.protobuf.Empty">("google.protobuf.Empty", () => []);

/** A message with its type, made by `pack`. */
export interface Any {
  typeUrl: string;
  value: Uint8Array;
}
export const Any = /* @__PURE__ */ message<Any, "google.protobuf.Any">("google.protobuf.Any", () => [
  [1, "typeUrl", "string"],
  [2, "value", "bytes"],
]);

/** A time; see `timestampOf` and `dateOf`. */
export interface Timestamp {
  seconds: bigint;
  nanos: number;
}
export const Timestamp = /* @__PURE__ */ message<Timestamp, "google.protobuf.Timestamp">("google.protobuf.Timestamp", () => [
  [1, "seconds", "int64"],
  [2, "nanos", "int32"],
]);

export interface Duration {
  seconds: bigint;
  nanos: number;
}
export const Duration = /* @__PURE__ */ message<Duration, "google.protobuf.Duration">("google.protobuf.Duration", () => [
  [1, "seconds", "int64"],
  [2, "nanos", "int32"],
]);

export interface FieldMask {
  paths: string[];
}
export const FieldMask = /* @__PURE__ */ message<FieldMask, "google.protobuf.FieldMask">("google.protobuf.FieldMask", () => [
  [1, "paths", "string", "repeated"],
]);

export interface Struct {
  fields: Map<string, Value>;
}
export const Struct = /* @__PURE__ */ message<Struct, "google.protobuf.Struct">("google.protobuf.Struct", () => [
  [1, "fields", Value, "map", "string"],
]);

export enum NullValue {
  NULL_VALUE = 0,
}

export interface Value {
  kind:
    | { case: "nullValue"; value: NullValue }
    | { case: "numberValue"; value: number }
    | { case: "stringValue"; value: string }
    | { case: "boolValue"; value: boolean }
    | { case: "structValue"; value: Struct }
    | { case: "listValue"; value: ListValue }
    | undefined;
}
export const Value: MessageType<Value, "google.protobuf.Value"> = /* @__PURE__ */ message("google.protobuf.Value", () => [
  [1, "nullValue", "enum", "oneof", "kind"],
  [2, "numberValue", "double", "oneof", "kind"],
  [3, "stringValue", "string", "oneof", "kind"],
  [4, "boolValue", "bool", "oneof", "kind"],
  [5, "structValue", Struct, "oneof", "kind"],
  [6, "listValue", ListValue, "oneof", "kind"],
]);

export interface ListValue {
  values: Value[];
}
export const ListValue: MessageType<ListValue, "google.protobuf.ListValue"> = /* @__PURE__ */ message("google.protobuf.ListValue", () => [
  [1, "values", Value, "repeated"],
]);

export interface Wrapper<T> {
  value: T;
}
export type DoubleValue = Wrapper<number>;
export const DoubleValue = /* @__PURE__ */ message<DoubleValue, "google.protobuf.DoubleValue">("google.protobuf.DoubleValue", () => [[1, "value", "double"]]);
export type FloatValue = Wrapper<number>;
export const FloatValue = /* @__PURE__ */ message<FloatValue, "google.protobuf.FloatValue">("google.protobuf.FloatValue", () => [[1, "value", "float"]]);
export type Int64Value = Wrapper<bigint>;
export const Int64Value = /* @__PURE__ */ message<Int64Value, "google.protobuf.Int64Value">("google.protobuf.Int64Value", () => [[1, "value", "int64"]]);
export type UInt64Value = Wrapper<bigint>;
export const UInt64Value = /* @__PURE__ */ message<UInt64Value, "google.protobuf.UInt64Value">("google.protobuf.UInt64Value", () => [[1, "value", "uint64"]]);
export type Int32Value = Wrapper<number>;
export const Int32Value = /* @__PURE__ */ message<Int32Value, "google.protobuf.Int32Value">("google.protobuf.Int32Value", () => [[1, "value", "int32"]]);
export type UInt32Value = Wrapper<number>;
export const UInt32Value = /* @__PURE__ */ message<UInt32Value, "google.protobuf.UInt32Value">("google.protobuf.UInt32Value", () => [[1, "value", "uint32"]]);
export type BoolValue = Wrapper<boolean>;
export const BoolValue = /* @__PURE__ */ message<BoolValue, "google.protobuf.BoolValue">("google.protobuf.BoolValue", () => [[1, "value", "bool"]]);
export type StringValue = Wrapper<string>;
export const StringValue = /* @__PURE__ */ message<StringValue, "google.protobuf.StringValue">("google.protobuf.StringValue", () => [[1, "value", "string"]]);
export type BytesValue = Wrapper<Uint8Array>;
export const BytesValue = /* @__PURE__ */ message<BytesValue, "google.protobuf.BytesValue">("google.protobuf.BytesValue", () => [[1, "value", "bytes"]]);

export function timestampOf(date: Date): Timestamp {
  const milliseconds = date.getTime();
  const seconds = Math.floor(milliseconds / 1000);
  return { seconds: BigInt(seconds), nanos: (milliseconds - seconds * 1000) * 1_000_000 };
}

/** A Date has milliseconds; the rest is cut off. */
export function dateOf({ seconds, nanos }: Timestamp): Date {
  return new Date(Number(seconds) * 1000 + Math.floor(nanos / 1_000_000));
}

export function pack<T extends object>(type: MessageType<T>, message: Init<T>): Any {
  return { typeUrl: `type.googleapis.com/${type.$type}`, value: type.encode(message) };
}

/** The message, if it is of one of these types. A consumer of all events learns by it which one it got. */
export function unpack<const M extends readonly MessageType<any>[]>(any: Any, ...types: M): Events<M[number]> | undefined {
  const name = any.typeUrl.slice(any.typeUrl.lastIndexOf("/") + 1);
  const type = types.find((type) => type.$type === name);
  return type && (Object.assign(type.decode(any.value), { $type: name }) as Events<M[number]>);
}
