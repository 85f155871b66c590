// The random values of `node:crypto`. They need no library.

import { outOfRange, requireFunction, wrongType } from "../node/errors.js";
import { bytesOf, isBufferSource } from "../web/idl.js";
import { buffer, callBack, integer } from "./node-values.js";
import { integerBelow } from "./predictable.js";
import { drawBytes, drawUuid } from "./random.js";

export function randomBytes(size: unknown, callback?: unknown): Buffer | void {
  const draw = (): Buffer => buffer(drawBytes(integer(typeof size === "number" ? Math.floor(size) : size, "size")));
  return callback === undefined ? draw() : callBack(callback, () => [draw()]);
}

export function randomFillSync<T>(target: T, offset: unknown = 0, size?: unknown): T {
  if (!isBufferSource(target)) throw wrongType("buf", "an instance of ArrayBuffer or ArrayBufferView", target);
  const [all, unit] = [bytesOf(target, "buf"), (Reflect.get(target, "BYTES_PER_ELEMENT") as number | undefined) ?? 1];
  const begin = integer(offset, "offset", 0, all.length / unit) * unit;
  const length = size === undefined ? all.length - begin : integer(size, "size", 0, (all.length - begin) / unit) * unit;
  all.set(drawBytes(length), begin);
  return target;
}

export function randomFill(target: unknown, ...rest: unknown[]): void {
  callBack(rest.pop(), () => [randomFillSync(target, ...rest)]);
}

export function randomInt(...values: unknown[]): number | void {
  const hasLeast = values[1] !== undefined && typeof values[1] !== "function";
  const [least, end, callback] = (hasLeast ? values : [0, ...values]) as [number, number, unknown];
  if (callback !== undefined) requireFunction(callback, "callback");
  if (!Number.isSafeInteger(least)) throw wrongType("min", "a safe integer", least);
  if (!Number.isSafeInteger(end)) throw wrongType("max", "a safe integer", end);
  if (end <= least) throw outOfRange("max", `greater than the value of "min" (${least})`, end);
  if (end - least >= 2 ** 48) throw outOfRange("max - min", `<= ${2 ** 48 - 1}`, end - least);
  const number = least + integerBelow(end - least, drawBytes);
  return callback === undefined ? number : callBack(callback, () => [number]);
}

export function randomUUID(): string {
  return drawUuid();
}

export function getRandomValues<T extends ArrayBufferView<ArrayBuffer>>(array: T): T {
  return crypto.getRandomValues(array);
}
