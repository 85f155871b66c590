// `node:zlib`, without Brotli and Zstandard. Compressed bytes may differ from those of Node.js, as they do between its versions.

import { missing } from "./missing.js";
import { Transform } from "./stream.js";
import { atOnce, coder, type Kind, type Options, withCallback } from "./zlib-buffers.js";

function asStream(...kind: Kind): (options?: Options) => object {
  return (options) => {
    const run = coder(kind, options);
    const step = (bytes: Uint8Array, isLast: boolean, done: (error: Error | null, result?: Buffer) => void): void => {
      let result: Buffer;
      try {
        result = run(bytes, isLast);
      } catch (error) {
        return done(error as Error);
      }
      done(null, result);
    };
    const stream = new Transform({ transform: (bytes, _, done) => step(bytes, false, done), flush: (done) => step(new Uint8Array(), true, done) });
    return Object.assign(stream, { flush: missing("flush of a stream of zlib"), close: () => stream.destroy() });
  };
}

export const gzip = /* @__PURE__ */ withCallback("compress", "gzip");
export const gzipSync = /* @__PURE__ */ atOnce("compress", "gzip");
export const createGzip = /* @__PURE__ */ asStream("compress", "gzip");
export const gunzip = /* @__PURE__ */ withCallback("decompress", "gzip");
export const gunzipSync = /* @__PURE__ */ atOnce("decompress", "gzip");
export const createGunzip = /* @__PURE__ */ asStream("decompress", "gzip");
export const deflate = /* @__PURE__ */ withCallback("compress", "deflate");
export const deflateSync = /* @__PURE__ */ atOnce("compress", "deflate");
export const createDeflate = /* @__PURE__ */ asStream("compress", "deflate");
export const inflate = /* @__PURE__ */ withCallback("decompress", "deflate");
export const inflateSync = /* @__PURE__ */ atOnce("decompress", "deflate");
export const createInflate = /* @__PURE__ */ asStream("decompress", "deflate");
export const deflateRaw = /* @__PURE__ */ withCallback("compress", "deflate-raw");
export const deflateRawSync = /* @__PURE__ */ atOnce("compress", "deflate-raw");
export const createDeflateRaw = /* @__PURE__ */ asStream("compress", "deflate-raw");
export const inflateRaw = /* @__PURE__ */ withCallback("decompress", "deflate-raw");
export const inflateRawSync = /* @__PURE__ */ atOnce("decompress", "deflate-raw");
export const createInflateRaw = /* @__PURE__ */ asStream("decompress", "deflate-raw");
export const unzip = /* @__PURE__ */ withCallback("decompress", "either");
export const unzipSync = /* @__PURE__ */ atOnce("decompress", "either");
export const createUnzip = /* @__PURE__ */ asStream("decompress", "either");

export default {
  gzip, gzipSync, createGzip, gunzip, gunzipSync, createGunzip, deflate, deflateSync, createDeflate, inflate, inflateSync, createInflate,
  deflateRaw, deflateRawSync, createDeflateRaw, inflateRaw, inflateRawSync, createInflateRaw, unzip, unzipSync, createUnzip,
};
