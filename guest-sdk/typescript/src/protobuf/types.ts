// The types of messages and services, as the generated code declares them.

/** A protobuf message type: creates, encodes and decodes its messages. */
export interface MessageType<T extends object = object, N extends string = string> {
  /** A message, with the defaults of the fields that are left out. It knows its type, as an event has to. */
  (init?: Init<T>): Typed<T, N>;
  /** The full name: `shop.v1.ItemAdded`. */
  readonly $type: N;
  encode(message: Init<T>): Uint8Array;
  /** Throws an Error if the bytes are not such a message. */
  decode(bytes: Uint8Array): T;
}

/** A message that knows its type. */
export type Typed<T, N extends string = string> = T & { readonly $type: N };

/** The messages of these types: `type Event = Events<typeof ItemAdded | typeof ItemRemoved>`. */
export type Events<M> = M extends MessageType<infer T, infer N> ? Typed<T, N> : never;

/** The message of a type. */
export type MessageOf<M> = M extends MessageType<infer T> ? T : never;

/** What a message can be made of: fields with their default may be left out, at every depth. */
export type Init<T> = T extends string | number | bigint | boolean | Uint8Array | undefined
  ? T
  : T extends Map<infer K, infer V>
    ? ReadonlyMap<K, Init<V>>
    : T extends readonly (infer E)[]
      ? readonly Init<E>[]
      : T extends { case: infer C; value: infer V }
        ? { readonly case: C; readonly value: Init<V> }
        : { readonly [K in keyof T]?: Init<T[K]> | undefined };

export type Scalar =
  | "double" | "float" | "bool" | "string" | "bytes" | "enum"
  | "int32" | "uint32" | "sint32" | "fixed32" | "sfixed32"
  | "int64" | "uint64" | "sint64" | "fixed64" | "sfixed64";

/**
 * - `optional`: undefined unless it is set. Fields of messages always are.
 * - `required`: encoded even if it has its default.
 * - `repeated` and `packed`: an array; `packed` says how numbers are encoded. The detail `append` marks a view's `APPEND` child table.
 * - `map`: the detail is the type of its keys.
 * - `oneof`: the detail is the name of the oneof, whose value is `{ case: "emit", value: .. }`.
 */
export type Label = "optional" | "required" | "repeated" | "packed" | "map" | "oneof";

/** Number, name, type, label and the label's detail. */
export type Field = readonly [number, string, Scalar | MessageType<any>, Label?, string?];

/** Sees each object from which a message is created or encoded. */
export type MessageWatcher = (typeName: string, fields: () => readonly Field[], value: object) => void;

/** The role of a method in a workflow. */
export type Role = "start" | "signal" | "query" | "cancel";

/** Makes a call of a method. It calls nothing yet: the context does, or a workflow's step. */
export interface Method<I extends object = any, O extends object = any> {
  (request: Init<I>): import("../call.js").Call<O>;
  /** The full name of the service. */
  readonly service: string;
  /** As in the .proto: `AddItem`. */
  readonly method: string;
  /** As in TypeScript: `addItem`. */
  readonly handler: string;
  readonly request: MessageType<I>;
  readonly response: MessageType<O>;
  readonly streamsRequest: boolean;
  readonly streamsResponse: boolean;
  readonly role?: Role;
  /** The paths of the request's key fields, with spaces between them: `tenant order.id`. */
  readonly entityKey?: string;
  /** The same for the fields that a connection's access rule and limit read. */
  readonly checkedFields?: string;
}

/** A protobuf service: its methods by their names in TypeScript, and `$type`, its full name. */
export type Service = { readonly $type: string } & { readonly [method: string]: Method<any, any> | string };
