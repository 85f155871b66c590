// gzip and deflate, by the library `text`.

import { Kept } from "./kept.js";

export const FORMATS = ["gzip", "deflate", "deflate-raw"] as const;
export type Format = (typeof FORMATS)[number];

/** The library's memory never shrinks, and a step can grow a thousandfold. */
const STEP_BYTES = 4096;

export class Flate {
  readonly #stream: Kept;

  constructor(direction: "compress" | "decompress", format: Format, level = 6) {
    this.#stream = new Kept(direction, format, String(level));
  }

  /** Throws a TypeError if compressed data are damaged, cut off, or followed by something else. */
  push(bytes: Uint8Array, isLast: boolean): Uint8Array[] {
    const parts: Uint8Array[] = [];
    try {
      for (let at = 0; at < bytes.length; at += STEP_BYTES) parts.push(this.#stream.push(bytes.subarray(at, at + STEP_BYTES), false));
      if (isLast) parts.push(this.#stream.push(new Uint8Array(), true));
    } catch (error) {
      throw new TypeError((error as Error).message, { cause: error });
    }
    return parts.filter((part) => part.length > 0);
  }
}
