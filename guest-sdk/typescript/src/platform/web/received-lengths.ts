// The lengths of the streams that have come from the network. `fetch` passes them on, because object stores need them.

import type { Entry } from "../../contract.js";

const lengths = new WeakMap<object, number>();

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
  return copy;
}
