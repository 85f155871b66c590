// The steps of AES that `crypto.subtle` and `node:crypto` share.

import { joined } from "../web/idl.js";
import { type Bytes, call, holds } from "./library.js";

export const BLOCK_BYTES = 16;

/** PKCS #7 */
export function padded(data: Uint8Array): Bytes {
  const count = BLOCK_BYTES - (data.length % BLOCK_BYTES);
  return joined([data, new Uint8Array(count).fill(count)]);
}

export function cbcDecrypt(key: Uint8Array, iv: Uint8Array, data: Uint8Array): Bytes {
  const plain = call("cbc-decrypt", key, iv, data);
  return joined([plain.subarray(0, -BLOCK_BYTES), call("unpad", plain.subarray(-BLOCK_BYTES))]);
}

/** The tag may be shortened, but not to less than 4 bytes. */
export function gcmOpen(key: Uint8Array, iv: Uint8Array, additional: Uint8Array, data: Uint8Array, tag: Uint8Array): Bytes {
  const plain = call("gcm-stream", key, iv, 0, data);
  const wanted = call("gcm-seal", key, iv, additional, plain).subarray(data.length, data.length + tag.length);
  if (tag.length < 4 || !holds("equal", wanted, tag)) throw new Error("Unsupported state or unable to authenticate data");
  return plain;
}
