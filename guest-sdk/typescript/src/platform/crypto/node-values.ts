// How the functions of `node:crypto` take and give values.

import { Buffer } from "../node/buffer.js";
import { coded, outOfRange, requireFunction, wrongType } from "../node/errors.js";
import { bytesOf, isBufferSource } from "../web/idl.js";
import { failingAs } from "./library.js";

export function bytes(value: unknown, name: string, encoding?: unknown): Uint8Array {
  if (typeof value === "string") return Buffer.from(value, (encoding === "buffer" ? undefined : encoding) as BufferEncoding);
  if (!isBufferSource(value)) throw wrongType(name, "of type string or an instance of ArrayBuffer, Buffer, TypedArray, or DataView", value);
  return bytesOf(value, name);
}

/** What `update` takes. */
export function chunk(value: unknown, encoding?: unknown): Uint8Array {
  if (typeof value !== "string" && !ArrayBuffer.isView(value)) throw wrongType("data", "of type string or an instance of Buffer, TypedArray, or DataView", value);
  if (typeof value === "string" && value.length % 2 === 1 && typeof encoding === "string" && encoding.toLowerCase() === "hex") {
    throw coded(TypeError, "ERR_INVALID_ARG_VALUE", `The argument 'encoding' is invalid for data of length ${value.length}. Received '${encoding}'`);
  }
  return bytes(value, "data", typeof encoding === "string" && Buffer.isEncoding(encoding) ? encoding : undefined);
}

export function buffer(value: Uint8Array): Buffer {
  return Buffer.from(value.buffer, value.byteOffset, value.length);
}

export function output(value: Uint8Array, encoding?: unknown): Buffer | string {
  return typeof encoding === "string" && Buffer.isEncoding(encoding) ? buffer(value).toString(encoding) : buffer(value);
}

export function integer(value: unknown, name: string, least = 0, most = 2 ** 31 - 1): number {
  if (typeof value !== "number") throw wrongType(name, "of type number", value);
  if (!Number.isInteger(value) || value < least || value > most) throw outOfRange(name, `an integer >= ${least} && <= ${most}`, value);
  return value;
}

export function text(value: unknown, name: string): string {
  if (typeof value !== "string") throw wrongType(name, "of type string", value);
  return value;
}

export function unsupported(what: string, advice: string): Error {
  return coded(Error, "ERR_NOT_AVAILABLE", `${what} is not available in a function: ${advice}`);
}

/** Gives the library's errors a code. */
export function withCode<T>(code: string, run: () => T): T {
  return failingAs((message) => coded(Error, code, message), run);
}

/** Calls back once the caller has returned. As in Node, wrong arguments throw, and a failed operation is handed over. */
export function callBack(callback: unknown, run: () => unknown[]): void {
  requireFunction(callback, "callback");
  let values: unknown[];
  try {
    values = [null, ...run()];
  } catch (error) {
    if (error instanceof TypeError || error instanceof RangeError) throw error;
    values = [error];
  }
  queueMicrotask(() => (callback as (...values: unknown[]) => void)(...values));
}

/** The little of a stream that packages use in place of `update`. */
export abstract class Writes {
  abstract update(data: unknown, encoding?: unknown): unknown;

  write(data: unknown, encoding?: unknown): boolean {
    this.update(data, encoding);
    return true;
  }

  end(data?: unknown, encoding?: unknown): this {
    if (data !== undefined && data !== null) this.update(data, encoding);
    return this;
  }

  on(): never {
    throw unsupported("an object of node:crypto as a stream", "call update() for each chunk");
  }

  once(): never {
    this.on();
  }

  pipe(): never {
    this.on();
  }
}
