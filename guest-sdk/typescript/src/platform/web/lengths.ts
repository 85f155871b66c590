// Code that rewrites a body often copies the old headers, because workerd ignores the `content-length` of a stream.
// The host holds a stream to its length, so that a cut one cannot look complete. A copied length must not reach it.

const LENGTHS_MAX = 1_000;

/** For each length that the present request has met, the first stream that had it. The set keeps no stream alive. */
const owners = new Map<string, WeakSet<object>>();

export function noteLength(length: string | null, stream: object | null): void {
  if (length === null || !stream || owners.has(length) || owners.size === LENGTHS_MAX) return;
  owners.set(length, new WeakSet([stream]));
}

/** The two branches of a cloned body have its bytes. */
export function noteBranches(stream: object, kept: object, given: object): void {
  for (const streams of owners.values()) if (streams.has(stream)) streams.add(kept).add(given);
}

export function isLengthOfOther(length: string | null, stream: object): boolean {
  return length !== null && owners.get(length)?.has(stream) === false;
}

export function forgetLengths(): void {
  owners.clear();
}
