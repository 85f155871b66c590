// `node:stream/web`

export const ReadableStream = /* @__PURE__ */ (() => globalThis.ReadableStream)();
export const ReadableStreamDefaultReader = /* @__PURE__ */ (() => globalThis.ReadableStreamDefaultReader)();
export const ReadableStreamBYOBReader = /* @__PURE__ */ (() => globalThis.ReadableStreamBYOBReader)();
export const ReadableStreamBYOBRequest = /* @__PURE__ */ (() => globalThis.ReadableStreamBYOBRequest)();
export const ReadableByteStreamController = /* @__PURE__ */ (() => globalThis.ReadableByteStreamController)();
export const ReadableStreamDefaultController = /* @__PURE__ */ (() => globalThis.ReadableStreamDefaultController)();
export const WritableStream = /* @__PURE__ */ (() => globalThis.WritableStream)();
export const WritableStreamDefaultWriter = /* @__PURE__ */ (() => globalThis.WritableStreamDefaultWriter)();
export const WritableStreamDefaultController = /* @__PURE__ */ (() => globalThis.WritableStreamDefaultController)();
export const TransformStream = /* @__PURE__ */ (() => globalThis.TransformStream)();
export const TransformStreamDefaultController = /* @__PURE__ */ (() => globalThis.TransformStreamDefaultController)();
export const ByteLengthQueuingStrategy = /* @__PURE__ */ (() => globalThis.ByteLengthQueuingStrategy)();
export const CountQueuingStrategy = /* @__PURE__ */ (() => globalThis.CountQueuingStrategy)();
export const TextEncoderStream = /* @__PURE__ */ (() => globalThis.TextEncoderStream)();
export const TextDecoderStream = /* @__PURE__ */ (() => globalThis.TextDecoderStream)();
export const CompressionStream = /* @__PURE__ */ (() => globalThis.CompressionStream)();
export const DecompressionStream = /* @__PURE__ */ (() => globalThis.DecompressionStream)();

export default {
  ReadableStream, ReadableStreamDefaultReader, ReadableStreamBYOBReader, ReadableStreamBYOBRequest, ReadableByteStreamController,
  ReadableStreamDefaultController, WritableStream, WritableStreamDefaultWriter, WritableStreamDefaultController, TransformStream,
  TransformStreamDefaultController, ByteLengthQueuingStrategy, CountQueuingStrategy, TextEncoderStream, TextDecoderStream,
  CompressionStream, DecompressionStream,
};
