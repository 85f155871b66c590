// `node:string_decoder`

import { Buffer } from "./buffer-class.js";
import { encodingOf } from "./encodings.js";
import { wrongType } from "./errors.js";

interface Decoder {
  encoding: BufferEncoding;
  /** The beginning of a character. */
  rest: Uint8Array;
}

/** How many bytes at the end have to wait for more. */
function incomplete(bytes: Uint8Array, encoding: string): number {
  const { length } = bytes;
  if (encoding.startsWith("base64")) return length % 3;
  if (encoding === "utf16le") return (length % 2) + ((bytes[length - (length % 2) - 1]! & 0xfc) === 0xd8 ? 2 : 0);
  for (let count = 1; encoding === "utf8" && count <= Math.min(3, length); count++) {
    const ones = Math.clz32(~(bytes[length - count]! << 24));
    if (ones !== 1) return ones > count && ones <= 4 ? count : 0;
  }
  return 0;
}

function write(this: Decoder, chunk: string | ArrayBufferView): string {
  if (typeof chunk === "string") return chunk;
  if (!ArrayBuffer.isView(chunk)) throw wrongType("buf", "an instance of Buffer, TypedArray, or DataView", chunk);
  const bytes = Buffer.concat([this.rest, new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength)]);
  const whole = bytes.length - incomplete(bytes, this.encoding);
  this.rest = Buffer.from(bytes.subarray(whole));
  return bytes.toString(this.encoding, 0, whole);
}

function end(this: Decoder, chunk?: string | ArrayBufferView): string {
  const text = (chunk === undefined ? "" : write.call(this, chunk)) + Buffer.from(this.rest).toString(this.encoding);
  this.rest = new Uint8Array();
  return text;
}

/** No class: packages call it on objects of their own. */
export function StringDecoder(this: Decoder, encoding?: string): void {
  this.encoding = encodingOf(encoding || undefined).name as BufferEncoding;
  this.rest = new Uint8Array();
}
Object.assign(StringDecoder.prototype, { write, end });

export default { StringDecoder };
