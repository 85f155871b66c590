// Which `content-length` belongs to which stream.
//
// Code that rewrites a body often copies the old headers, because workerd ignores the `content-length` of a stream.
// The host holds a stream to its length, so that a cut one cannot look complete. A copied length must not reach it.

import type { Entry } from "../../contract.js";

const LENGTHS_MAX = 1_000;

/** Those of streams from the network are certain. `fetch` passes them on, because object stores need them. */
const lengths = new WeakMap<object, number>();

/** For each length that the present request has met, the first stream that had it. The set keeps no stream alive. */
const owners = new Map<string, WeakSet<object>>();

export function noteLength(length: string | null, stream: object | null): void {
  if (length === null || !stream || owners.has(length) || owners.size === LENGTHS_MAX) return;
  owners.set(length, new WeakSet([stream]));
}

export function lengthOf(stream: object): number | undefined {
  return lengths.get(stream);
}

/** Reads the value of a `content-length`. */
export function parseLength(text: string | null | undefined): number | undefined {
  return text && /^\d+$/.test(text) ? Number(text) : undefined;
}

/** `headers` are those with which the stream has arrived. */
export function noteReceivedLength(stream: object, headers: readonly Entry[]): void {
  const length = parseLength(headers.find(({ name }) => name === "content-length")?.value);
  if (length !== undefined && !headers.some(({ name }) => name === "transfer-encoding")) lengths.set(stream, length);
}

/** `copy` has the same bytes as `stream`. */
export function withLengthOf<S extends object>(stream: object, copy: S): S {
  const length = lengths.get(stream);
  if (length !== undefined) lengths.set(copy, length);
  for (const streams of owners.values()) if (streams.has(stream)) streams.add(copy);
  return copy;
}

export function isLengthOfOther(length: string | null, stream: object): boolean {
  return length !== null && owners.get(length)?.has(stream) === false;
}

export function forgetLengths(): void {
  owners.clear();
}
