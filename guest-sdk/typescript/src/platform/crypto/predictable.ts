// The rules for random bytes outside commands and actions, where others can predict them. The test kit has the same.

/** Fewer than the pools of nanoid and uuid have. */
const BYTES_MAX = 255;

const WHERE = "in a workflow, a constructor, apply or a view";

export function noSecret(what: string): Error {
  return new Error(`${what} needs secret random bytes, and ${WHERE} they can be predicted; do this in an action or a command's handler`);
}

/** What is left in a pool would become the tokens of a later command, or the ids of another workflow. */
export function refusePool(count: number): void {
  if (count <= BYTES_MAX) return;
  throw new RangeError(
    `${WHERE} code can draw at most ${BYTES_MAX} random bytes at once, not ${count}, so that none are kept in a pool that other calls share; ` +
      "draw only what you use, or call crypto.randomUUID()",
  );
}

export function bytesFrom(random: () => number, count: number): Uint8Array<ArrayBuffer> {
  return new Uint8Array(count).map(() => random() * 256);
}

/** A UUID of version 4, of 32 hexadecimal digits. */
export function uuidOf(hex: string): `${string}-${string}-${string}-${string}-${string}` {
  const variant = "89ab"[parseInt(hex[16]!, 16) & 3];
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-4${hex.slice(13, 16)}-${variant}${hex.slice(17, 20)}-${hex.slice(20)}`;
}

/** One of `count` integers from 0 on, each as likely. `count` is below 2^48. */
export function integerBelow(count: number, draw: (count: number) => Uint8Array): number {
  const limit = 2 ** 48 - (2 ** 48 % count);
  for (;;) {
    const number = draw(6).reduce((sum, byte) => sum * 256 + byte, 0);
    if (number < limit) return number % count;
  }
}
