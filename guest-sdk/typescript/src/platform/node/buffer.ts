// `node:buffer`

import { textOf } from "#codec";
import { Buffer, INSPECTED_BYTES_MAX, LENGTH_MAX } from "./buffer-class.js";

const bytesOf = (input: ArrayBuffer | ArrayBufferView): Uint8Array =>
  ArrayBuffer.isView(input) ? new Uint8Array(input.buffer, input.byteOffset, input.byteLength) : new Uint8Array(input);

export { Buffer, INSPECTED_BYTES_MAX as INSPECT_MAX_BYTES, LENGTH_MAX as kMaxLength };
export const kStringMaxLength = 0x3fff_ffff;
export const constants = { MAX_LENGTH: LENGTH_MAX, MAX_STRING_LENGTH: kStringMaxLength };
export const SlowBuffer = Buffer;
export const atob = /* @__PURE__ */ (() => globalThis.atob)();
export const btoa = /* @__PURE__ */ (() => globalThis.btoa)();
export const Blob = /* @__PURE__ */ (() => globalThis.Blob)();
export const File = /* @__PURE__ */ (() => globalThis.File)();

export const isAscii = (input: ArrayBuffer | ArrayBufferView): boolean => bytesOf(input).every((byte) => byte < 128);
export const isUtf8 = (input: ArrayBuffer | ArrayBufferView): boolean => textOf(bytesOf(input)) !== null;

export default { Buffer, SlowBuffer, INSPECT_MAX_BYTES: INSPECTED_BYTES_MAX, kMaxLength: LENGTH_MAX, kStringMaxLength, constants, atob, btoa, Blob, File, isAscii, isUtf8 };
