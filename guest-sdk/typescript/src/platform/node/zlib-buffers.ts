// The functions of `node:zlib` that take and give whole buffers. They bring no streams into a module.

import { Flate, type Format } from "../web/deflate.js";
import { Buffer } from "./buffer-class.js";
import { coded, requireFunction, wrongType } from "./errors.js";
import { missing } from "./missing.js";
import { nextTick } from "./ticks.js";

export interface Options {
  level?: number;
  maxOutputLength?: number;
  dictionary?: unknown;
  finishFlush?: number;
  info?: boolean;
}

/** `either` tells gzip from deflate by the first byte. */
export type Kind = readonly [direction: "compress" | "decompress", format: Format | "either"];
type Input = string | ArrayBuffer | ArrayBufferView;
type Done = (error: unknown, result?: Buffer) => void;

const GZIP_FIRST_BYTE = 0x1f;
const LEVEL_DEFAULT = 6;
const Z_FINISH = 4;
/** So that the limit of the output is checked before much more than it is in memory. */
const STEP_BYTES = 4096;

export function coder([direction, format]: Kind, options: Options = {}): (bytes: Uint8Array, isLast: boolean) => Buffer {
  const { level = -1, maxOutputLength = Infinity, dictionary, finishFlush = Z_FINISH, info } = options;
  if (dictionary || info || finishFlush !== Z_FINISH) missing("zlib with the option dictionary, info or finishFlush")();
  if (!(level >= -1 && level <= 9)) throw coded(RangeError, "ERR_OUT_OF_RANGE", `The value of "options.level" is out of range. Received ${level}`);
  let flate: Flate | undefined;
  let total = 0;
  return (bytes, isLast) => {
    flate ??= new Flate(direction, format !== "either" ? format : bytes[0] === GZIP_FIRST_BYTE ? "gzip" : "deflate", level < 0 ? LEVEL_DEFAULT : level);
    const parts: Uint8Array[] = [];
    for (let at = 0; at === 0 || at < bytes.length; at += STEP_BYTES) {
      let step: Uint8Array[];
      try {
        step = flate.push(bytes.subarray(at, at + STEP_BYTES), isLast && at + STEP_BYTES >= bytes.length);
      } catch (error) {
        throw coded(Error, "Z_DATA_ERROR", (error as Error).message);
      }
      for (const part of step) total += part.length;
      if (total > maxOutputLength) throw coded(RangeError, "ERR_BUFFER_TOO_LARGE", `Cannot create a Buffer larger than ${maxOutputLength} bytes`);
      parts.push(...step);
    }
    return Buffer.concat(parts);
  };
}

function bytesOf(input: Input): Uint8Array {
  if (ArrayBuffer.isView(input)) return new Uint8Array(input.buffer, input.byteOffset, input.byteLength);
  if (typeof input !== "string" && !(input instanceof ArrayBuffer)) throw wrongType("buffer", "of type string or an instance of Buffer or ArrayBuffer", input);
  return Buffer.from(input as string);
}

export const atOnce = (...kind: Kind) => (input: Input, options?: Options): Buffer => coder(kind, options)(bytesOf(input), true);

export function withCallback(...kind: Kind): (input: Input, ...rest: [Done] | [Options, Done]) => void {
  return (input, ...rest) => {
    const [options, done] = rest.length === 1 ? [{}, rest[0]] : rest;
    requireFunction(done, "callback");
    const [run, bytes] = [coder(kind, options), bytesOf(input)];
    try {
      nextTick(done, null, run(bytes, true));
    } catch (error) {
      nextTick(done, error);
    }
  };
}
