// The structured clone algorithm of the HTML Standard.

import { CLONE, dictionary, isObject, isShared, required, sequence, wrongType } from "./idl.js";

/** Of a MessagePort. The method returns the object that will take its place, and the step that hands over to it. */
export const TRANSFER: unique symbol = Symbol();

type Transfer = [object, () => void];
type Class = new (...values: unknown[]) => object;

const ERRORS: Record<string, ErrorConstructor> = { __proto__: null as never, Error, EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError };
const TYPED_ARRAY: object = Object.getPrototypeOf(Uint8Array.prototype);
/** Their state cannot be read. */
const OPAQUE = /^\[object (Promise|Weak(Map|Set|Ref)|FinalizationRegistry|Symbol|(Async)?Generator|.* Iterator|Iterator Helper)\]$/;

function refuse(what: string): never {
  throw new DOMException(`${what} could not be cloned.`, "DataCloneError");
}

const tagOf = (value: object) => Object.prototype.toString.call(value);

function define(owner: object, key: string, value: unknown, enumerable: boolean): void {
  Object.defineProperty(owner, key, { value, enumerable, writable: true, configurable: true });
}

// ES2024 has these, and the library of types in use may not.
interface Movable extends ArrayBuffer {
  readonly detached: boolean;
  transfer(): ArrayBuffer;
}

function copyOfBuffer(buffer: ArrayBuffer): ArrayBuffer {
  if ((buffer as Movable).detached) refuse("A detached ArrayBuffer");
  const copy = new ArrayBuffer(buffer.byteLength, buffer.resizable ? { maxByteLength: buffer.maxByteLength } : undefined);
  new Uint8Array(copy).set(new Uint8Array(buffer));
  return copy;
}

class Cloner {
  readonly copies = new Map<object, object>();

  copy(value: unknown): unknown {
    if (typeof value === "function" || typeof value === "symbol") refuse(String(value));
    if (typeof value !== "object" || value === null) return value;
    return this.copies.get(value) ?? this.copyOfObject(value);
  }

  private copyOfObject(value: object): object {
    const prototype = Object.getPrototypeOf(value);
    const isArray = Array.isArray(value);
    const special = isArray || prototype === Object.prototype || prototype === null ? undefined : this.withoutProperties(value);
    const copy = special ?? (isArray ? new Array(value.length) : {});
    this.copies.set(value, copy);
    if (!special) {
      for (const key of Object.keys(value)) {
        // A getter may have deleted it.
        if (!Object.hasOwn(value, key)) continue;
        const item = this.copy((value as Record<string, unknown>)[key]);
        if (key in copy) define(copy, key, item, true);
        else (copy as Record<string, unknown>)[key] = item;
      }
    } else if (copy instanceof Map) {
      for (const [key, item] of [...Map.prototype.entries.call(value)]) copy.set(this.copy(key), this.copy(item));
    } else if (copy instanceof Set) {
      for (const item of [...Set.prototype.values.call(value)]) copy.add(this.copy(item));
    } else if (copy instanceof Error) {
      define(copy, "stack", (value as Error).stack, false);
      const cause = Object.getOwnPropertyDescriptor(value, "cause");
      if (cause && "value" in cause) define(copy, "cause", this.copy(cause.value), false);
    }
    return copy;
  }

  /** Undefined for an ordinary object. */
  private withoutProperties(value: object): object | undefined {
    if (CLONE in value) return typeof value[CLONE] === "function" ? value[CLONE]() : refuse(tagOf(value));
    if (value instanceof Date) return new Date(Date.prototype.getTime.call(value));
    if (value instanceof Map) return new Map();
    if (value instanceof Set) return new Set();
    if (value instanceof RegExp) return new RegExp(value.source, value.flags);
    if (value instanceof ArrayBuffer) return copyOfBuffer(value);
    if (isShared(value)) return value;
    if (ArrayBuffer.isView(value)) {
      const buffer = this.copy(value.buffer) as ArrayBuffer;
      if (value instanceof DataView) return new DataView(buffer, value.byteOffset, value.byteLength);
      // The name of the built-in class, also for an instance of a subclass.
      const Kind = Reflect.get(globalThis, Reflect.get(TYPED_ARRAY, Symbol.toStringTag, value)) as Class;
      return new Kind(buffer, value.byteOffset, (value as Uint8Array).length);
    }
    if (value instanceof DOMException) return new DOMException(value.message, value.name);
    if (value instanceof Error) {
      const message = Object.getOwnPropertyDescriptor(value, "message");
      return new (ERRORS[value.name] ?? Error)(message && "value" in message ? `${message.value}` : undefined);
    }
    for (const Kind of [Boolean, Number, String, BigInt]) {
      if (value instanceof Kind) return Object(Reflect.apply(Kind.prototype.valueOf, value, []));
    }
    return OPAQUE.test(tagOf(value)) ? refuse(tagOf(value)) : undefined;
  }
}

function transferOf(value: unknown): Transfer {
  if (!isObject(value)) throw wrongType("only objects can be transferred");
  if (value instanceof ArrayBuffer) return [copyOfBuffer(value), () => (value as Movable).transfer()];
  if (TRANSFER in value) return (value[TRANSFER] as () => Transfer)();
  throw new DOMException(`${tagOf(value)} could not be transferred: only an ArrayBuffer and a MessagePort can.`, "DataCloneError");
}

/** The copy, and what has taken the place of each transferred object. Nothing is transferred if it throws. */
export function cloneWith(value: unknown, transferred: readonly unknown[]): [unknown, object[]] {
  if (new Set(transferred).size < transferred.length) throw new DOMException("An object is transferred twice.", "DataCloneError");
  const transfers = transferred.map(transferOf);
  const cloner = new Cloner();
  transfers.forEach(([successor], at) => cloner.copies.set(transferred[at] as object, successor));
  const copy = cloner.copy(value);
  for (const [, handOver] of transfers) handOver();
  return [copy, transfers.map(([successor]) => successor)];
}

export function structuredClone(value: unknown, options: StructuredSerializeOptions | undefined = undefined): unknown {
  required(arguments.length, 1, "structuredClone");
  const { transfer = [] } = dictionary(options, "the options of structuredClone");
  return cloneWith(value, sequence(transfer, "transfer"))[0];
}
