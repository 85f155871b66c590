// What Web IDL prescribes for every interface: its shape, and how arguments are converted.

/** The method by which `structuredClone` copies an object of the platform. Null if it cannot be copied. */
export const CLONE: unique symbol = Symbol.for("stead.clone");
/** The method by which `console` and `util.inspect` show an object. */
export const INSPECT: unique symbol = Symbol.for("nodejs.util.inspect.custom");

const hidden = (value: unknown): PropertyDescriptor => ({ value, configurable: true });

/** The name is given, because the bundler renames classes. */
export function expose(kind: { prototype: object }, name: string): void {
  const { prototype } = kind;
  Object.defineProperty(kind, "name", hidden(name));
  for (const key of Object.getOwnPropertyNames(prototype)) {
    if (key !== "constructor") Object.defineProperty(prototype, key, { enumerable: true });
  }
  Object.defineProperty(prototype, Symbol.toStringTag, hidden(name));
  if (!(CLONE in prototype)) Object.defineProperty(prototype, CLONE, hidden(null));
}

/** An error with the `code` that it has in Node. */
export function coded<E extends Error>(error: E, code: string): E {
  return Object.assign(error, { code });
}

export function required(given: number, wanted: number, what: string): void {
  if (given < wanted) throw coded(new TypeError(`${what} takes ${wanted} argument${wanted > 1 ? "s" : ""}, not ${given}`), "ERR_MISSING_ARGS");
}

export function wrongType(message: string): TypeError {
  return coded(new TypeError(message), "ERR_INVALID_ARG_TYPE");
}

/** The first argument of constructors that only the platform may call. */
export const INTERNAL: unique symbol = Symbol();

export function internal(key: unknown): void {
  if (key !== INTERNAL) throw coded(new TypeError("Illegal constructor"), "ERR_ILLEGAL_CONSTRUCTOR");
}

export function isObject(value: unknown): value is object {
  return (typeof value === "object" && value !== null) || typeof value === "function";
}

export function dictionary<T extends object>(value: T | null | undefined, what: string): Partial<T> {
  if (value === undefined || value === null) return {};
  if (!isObject(value)) throw wrongType(`${what} must be an object`);
  return value;
}

export function sequence<T>(value: Iterable<T>, what: string): T[] {
  if (!isObject(value) || typeof value[Symbol.iterator] !== "function") throw wrongType(`${what} must be an array or another iterable object`);
  return [...value];
}

export function oneOf<T extends string>(value: unknown, allowed: readonly T[], what: string): T {
  const text = `${value}` as T;
  if (!allowed.includes(text)) throw new TypeError(`${what} must be one of ${allowed.map((name) => `"${name}"`).join(", ")}, not "${text}"`);
  return text;
}

/** A USVString: a surrogate without its partner becomes U+FFFD. */
export function scalars(value: unknown): string {
  return `${value}`.toWellFormed();
}

export function isShared(value: unknown): boolean {
  return isObject(value) && Reflect.get(value, Symbol.toStringTag) === "SharedArrayBuffer";
}

export function isBufferSource(value: unknown): value is ArrayBufferView | ArrayBufferLike {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer || isShared(value);
}

/** A view of the same memory. */
export function bytesOf(source: unknown, what: string): Uint8Array {
  if (!isBufferSource(source)) throw wrongType(`${what} must be an ArrayBuffer, a typed array or a DataView`);
  const isView = ArrayBuffer.isView(source);
  // A detached buffer is empty, and can have no new view.
  if ((isView ? source.buffer : source).byteLength === 0) return new Uint8Array();
  return isView ? new Uint8Array(source.buffer, source.byteOffset, source.byteLength) : new Uint8Array(source);
}

/** The standard wants a Uint8Array in a body's stream. workerd takes any kind of bytes. */
export function chunkOf(chunk: unknown, owner: string): Uint8Array {
  if (chunk instanceof Uint8Array) return chunk;
  if (!isBufferSource(chunk)) throw new TypeError(`the stream of ${owner} must give Uint8Arrays; encode text with a TextEncoder`);
  return bytesOf(chunk, "a chunk");
}

export function joined(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const all = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    all.set(part, at);
    at += part.length;
  }
  return all;
}
