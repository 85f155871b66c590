// `Buffer`. It is apart from `node:buffer`, whose `Blob` would bring streams into every module that names the global.

import { integerIn, numberMethods } from "./buffer-numbers.js";
import { encodingOf, findEncoding } from "./encodings.js";
import { coded, outOfRange, wrongType } from "./errors.js";

export const LENGTH_MAX = 2 ** 31 - 1;
export const INSPECTED_BYTES_MAX = 50;

/** Slices of a plain array are cheaper than those of a subclass. */
const plain = (bytes: ArrayBufferView, start = 0, end = bytes.byteLength): Uint8Array => new Uint8Array(bytes.buffer, bytes.byteOffset + start, Math.max(0, end - start));
const wrapped = (bytes: Uint8Array): Bytes => new Bytes(bytes.buffer as ArrayBuffer, bytes.byteOffset, bytes.length);
const clamped = (value: unknown, max: number): number => Math.min(Math.max(Math.trunc(Number(value)) || 0, 0), max);
const isMemory = (value: unknown): value is ArrayBuffer => value instanceof ArrayBuffer || Object.prototype.toString.call(value) === "[object SharedArrayBuffer]";

function requireBytes(value: unknown, name: string): Uint8Array {
  if (!(value instanceof Uint8Array)) throw wrongType(name, "an instance of Buffer or Uint8Array", value);
  return value;
}

function compare(first: Uint8Array, second: Uint8Array): number {
  const length = Math.min(requireBytes(first, "buf1").length, requireBytes(second, "buf2").length);
  for (let at = 0; at < length; at++) if (first[at] !== second[at]) return first[at]! < second[at]! ? -1 : 1;
  return Math.sign(first.length - second.length);
}

function search(bytes: Uint8Array, value: unknown, from: unknown, encoding: unknown, step: 1 | -1): number {
  if (typeof from === "string") [from, encoding] = [undefined, from];
  let needle: Uint8Array;
  if (typeof value === "number") needle = Uint8Array.of(value);
  else needle = typeof value === "string" ? encodingOf(encoding).bytes(value) : requireBytes(value, "value");
  let at = Math.trunc(Number(from));
  if (Number.isNaN(at)) at = step > 0 ? 0 : bytes.length;
  if (at < 0) at += bytes.length;
  if (needle.length === 0) return clamped(at, bytes.length);
  const last = bytes.length - needle.length;
  const unit = findEncoding(encoding)?.name === "utf16le" && typeof value !== "number" ? 2 : 1;
  const find = step > 0 ? Uint8Array.prototype.indexOf : Uint8Array.prototype.lastIndexOf;
  for (at = step > 0 ? Math.max(at, 0) : Math.min(at, last); at >= 0; at += step) {
    at = find.call(bytes, needle[0]!, at);
    if (at < 0 || at > last) break;
    let same = 1;
    while (same < needle.length && bytes[at + same] === needle[same]) same++;
    if (same === needle.length && at % unit === 0) return at;
  }
  return -1;
}

function swapped(bytes: Bytes, size: number): Bytes {
  if (bytes.length % size) throw coded(RangeError, "ERR_INVALID_BUFFER_SIZE", `Buffer size must be a multiple of ${8 * size}-bits`);
  for (let at = 0; at < bytes.length; at += size) plain(bytes, at, at + size).reverse();
  return bytes;
}

class Bytes extends Uint8Array {
  override toString(encoding?: unknown, start?: unknown, end?: unknown): string {
    const part = plain(this, clamped(start, this.length), end === undefined ? this.length : clamped(end, this.length));
    return part.length === 0 ? "" : encodingOf(encoding).text(part);
  }

  toJSON(): { type: "Buffer"; data: number[] } {
    return { type: "Buffer", data: Array.from(this) };
  }

  inspect(): string {
    const more = this.length - INSPECTED_BYTES_MAX;
    const shown = this.toString("hex", 0, INSPECTED_BYTES_MAX).replace(/..(?!$)/g, "$& ");
    return `<Buffer ${shown}${more > 0 ? ` ... ${more} more byte${more > 1 ? "s" : ""}` : ""}>`;
  }

  /** Unlike that of a Uint8Array, it shares the memory. */
  override slice(start?: number, end?: number): Uint8Array<ArrayBuffer> {
    return this.subarray(start, end);
  }

  equals(other: Uint8Array): boolean {
    return requireBytes(other, "otherBuffer").length === this.length && compare(this, other) === 0;
  }

  compare(target: Uint8Array, targetStart = 0, targetEnd = requireBytes(target, "target").length, start = 0, end = this.length): number {
    const part = (bytes: Uint8Array, from: number, to: number, name: string) =>
      bytes.subarray(integerIn(from, `${name}Start`, 0, LENGTH_MAX), integerIn(to, `${name}End`, 0, bytes.length));
    return compare(part(this, start, end, "source"), part(target, targetStart, targetEnd, "target"));
  }

  copy(target: Uint8Array, targetStart = 0, sourceStart = 0, sourceEnd = this.length): number {
    requireBytes(target, "target");
    const whole = (value: number, name: string, max = Infinity) => integerIn(Math.floor(value) || 0, name, 0, max);
    const [to, from] = [whole(targetStart, "targetStart"), whole(sourceStart, "sourceStart", this.length)];
    const count = Math.min(whole(Math.min(sourceEnd, this.length), "sourceEnd") - from, target.length - to);
    if (count <= 0) return 0;
    target.set(plain(this, from, from + count), to);
    return count;
  }

  write(text: string, offset?: unknown, length?: unknown, encoding?: unknown): number {
    if (typeof text !== "string") throw wrongType("string", "of type string", text);
    if (typeof offset === "string" && length === undefined) [offset, encoding] = [0, offset];
    if (typeof length === "string") [length, encoding] = [undefined, length];
    const at = integerIn(offset ?? 0, "offset", 0, this.length);
    const { name, bytes } = encodingOf(encoding || undefined);
    const source = bytes(text);
    let count = Math.min(source.length, this.length - at, integerIn(length ?? this.length, "length", 0, this.length));
    // No part of a character is written.
    if (name === "utf16le") count &= ~1;
    while (name === "utf8" && (source[count]! & 0xc0) === 0x80) count--;
    this.set(source.subarray(0, count), at);
    return count;
  }

  override fill(value: unknown, offset?: unknown, end?: unknown, encoding?: unknown): this {
    if (typeof value === "string" && typeof offset === "string") [offset, end, encoding] = [0, undefined, offset];
    if (typeof value === "string" && typeof end === "string") [end, encoding] = [undefined, end];
    const [from, to] = [integerIn(offset ?? 0, "offset", 0, LENGTH_MAX), integerIn(end ?? this.length, "end", 0, this.length)];
    if (value === "" || (typeof value !== "string" && !ArrayBuffer.isView(value))) return super.fill(Number(value), from, to);
    const pattern = typeof value === "string" ? encodingOf(encoding || undefined).bytes(value) : plain(value as ArrayBufferView);
    if (pattern.length === 0 && from < to) throw coded(TypeError, "ERR_INVALID_ARG_VALUE", "The argument 'value' is invalid");
    for (let at = from; at < to; at++) this[at] = pattern[(at - from) % pattern.length]!;
    return this;
  }

  override indexOf(value: unknown, from?: unknown, encoding?: unknown): number {
    return search(this, value, from, encoding, 1);
  }

  override lastIndexOf(value: unknown, from?: unknown, encoding?: unknown): number {
    return search(this, value, from, encoding, -1);
  }

  override includes(value: unknown, from?: unknown, encoding?: unknown): boolean {
    return search(this, value, from, encoding, 1) >= 0;
  }

  swap16(): Bytes {
    return swapped(this, 2);
  }

  swap32(): Bytes {
    return swapped(this, 4);
  }

  swap64(): Bytes {
    return swapped(this, 8);
  }
}

function from(value: unknown, second?: unknown, length?: number): Bytes {
  if (typeof value === "string") return wrapped(encodingOf(typeof second === "string" && second ? second : undefined).bytes(value));
  if (isMemory(value)) {
    const offset = Number(second) || 0;
    const count = length === undefined ? value.byteLength - offset : Math.max(Number(length) || 0, 0);
    if (count < 0 || offset + count > value.byteLength) throw coded(RangeError, "ERR_BUFFER_OUT_OF_BOUNDS", `"${count < 0 ? "offset" : "length"}" is outside of buffer bounds`);
    return new Bytes(value, offset, count);
  }
  if (typeof value === "object" && value !== null) {
    const object = value as { length?: unknown; buffer?: unknown; type?: unknown; data?: unknown; [Symbol.toPrimitive]?(hint: string): unknown };
    const inner: unknown = object.valueOf?.();
    if (inner && inner !== value && (typeof inner === "string" || typeof inner === "object")) return from(inner, second, length);
    if (typeof object.length === "number") return new Bytes(value as ArrayLike<number>);
    if (object.length !== undefined || isMemory(object.buffer)) return new Bytes(0);
    if (object.type === "Buffer" && Array.isArray(object.data)) return new Bytes(object.data);
    const text = object[Symbol.toPrimitive]?.("string");
    if (typeof text === "string") return from(text, second);
  }
  throw wrongType("value", "of type string or an instance of Buffer, ArrayBuffer, or Array or an Array-like Object", value);
}

function allocate(size: unknown): Bytes {
  if (typeof size !== "number") throw wrongType("size", "of type number", size);
  if (!(size >= 0 && size <= LENGTH_MAX)) throw outOfRange("size", `>= 0 and <= ${LENGTH_MAX}`, size);
  return new Bytes(size);
}

/** Enumerable, because packages copy them in a loop. */
const STATICS = {
  poolSize: 8192,
  from,
  of: (...values: number[]): Bytes => new Bytes(values),
  alloc: (size: number, fill?: unknown, encoding?: unknown): Bytes => (fill === undefined ? allocate(size) : allocate(size).fill(fill, 0, undefined, encoding)),
  allocUnsafe: allocate,
  allocUnsafeSlow: allocate,
  isBuffer: (value: unknown): boolean => value instanceof Bytes,
  isEncoding: (name: unknown): boolean => typeof name === "string" && findEncoding(name) !== undefined,
  compare,
  concat(list: readonly Uint8Array[], length?: number): Bytes {
    if (!Array.isArray(list)) throw wrongType("list", "an instance of Array", list);
    const total = list.reduce((sum, part, at) => sum + requireBytes(part, `list[${at}]`).length, 0);
    const whole = new Bytes(length === undefined || list.length === 0 ? total : integerIn(length, "length", 0, LENGTH_MAX));
    let at = 0;
    for (const part of list) {
      const count = Math.min(part.length, whole.length - at);
      whole.set(count < part.length ? plain(part, 0, count) : part, at);
      at += count;
    }
    return whole;
  },
  copyBytesFrom: (view: Uint8Array, offset = 0, length = view.length): Bytes => new Bytes(plain(view.subarray(offset, offset + length))),
  byteLength(value: unknown, encoding?: unknown): number {
    if (ArrayBuffer.isView(value) || isMemory(value)) return value.byteLength;
    if (typeof value !== "string") throw wrongType("string", "of type string or an instance of Buffer or ArrayBuffer", value);
    const { name, bytes } = findEncoding(encoding) ?? encodingOf(undefined);
    // Node.js assumes that such a text is valid.
    if (name === "hex") return value.length >>> 1;
    return name.startsWith("base64") ? (value.replace(/={1,2}$/, "").length * 3) >>> 2 : bytes(value).length;
  },
};

function constructorOf(): BufferConstructor {
  // Old code calls it, with and without `new`.
  const make = function (value: unknown, second?: unknown, length?: number): Bytes {
    return typeof value === "number" ? allocate(value) : from(value, second, length);
  };
  const { prototype } = Bytes;
  for (const name of ["utf8", "hex", "base64", "base64url", "latin1", "ascii", "ucs2"]) {
    Object.assign(prototype, {
      [`${name}Slice`](this: Bytes, start?: number, end?: number): string {
        return this.toString(name, start, end);
      },
      [`${name}Write`](this: Bytes, text: string, offset = 0, length = this.length): number {
        return this.write(text, offset, Math.min(length, this.length), name);
      },
    });
  }
  Object.assign(prototype, numberMethods(), { constructor: make, ["toLocaleString"]: prototype.toString, [Symbol.for("nodejs.util.inspect.custom")]: prototype.inspect });
  Object.defineProperties(Object.assign(make, STATICS, { prototype }), { name: { value: "Buffer" }, [Symbol.species]: { value: Bytes } });
  return Object.setPrototypeOf(make, Uint8Array);
}

const Exported = /* @__PURE__ */ constructorOf();
type Exported<Memory extends ArrayBufferLike = ArrayBufferLike> = Buffer<Memory>;
export { Exported as Buffer };
