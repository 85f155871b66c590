import { Flate, type Format, FORMATS } from "./deflate.js";
import { bytesOf, expose, oneOf } from "./idl.js";
import { Transform } from "./transform.js";

function steps(direction: "compress" | "decompress", format: Format) {
  const flate = new Flate(direction, oneOf(format, FORMATS, `the format to ${direction}`));
  return [(chunk: BufferSource) => flate.push(bytesOf(chunk, `a chunk to ${direction}`), false), () => flate.push(new Uint8Array(), true)] as const;
}

export class CompressionStream extends Transform<BufferSource, Uint8Array> {
  constructor(format: Format) {
    super(...steps("compress", format));
  }
}
expose(CompressionStream, "CompressionStream");

export class DecompressionStream extends Transform<BufferSource, Uint8Array> {
  constructor(format: Format) {
    super(...steps("decompress", format));
  }
}
expose(DecompressionStream, "DecompressionStream");
