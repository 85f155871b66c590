// The global `crypto`. Only its `subtle` needs the library.

import { expose, INTERNAL, internal, required } from "../web/idl.js";
import { drawBytes, drawUuid } from "./random.js";

const BYTES_MAX = 65_536;

let installed: object | undefined;

export function installSubtle(made: object): void {
  installed = made;
}

export class Crypto {
  constructor(key?: unknown) {
    internal(key);
  }

  get subtle(): object {
    if (installed) return installed;
    throw new ReferenceError("the build has left out crypto.subtle, because no code names it; write `crypto.subtle;` in any of your files");
  }

  getRandomValues<T extends ArrayBufferView>(array: T): T {
    required(arguments.length, 1, "getRandomValues");
    if (!ArrayBuffer.isView(array) || !/^(Big)?(Int|Uint)/.test(Reflect.get(array, Symbol.toStringTag) as string)) {
      throw new DOMException("getRandomValues takes a typed array of integers", "TypeMismatchError");
    }
    const { buffer, byteOffset, byteLength } = array;
    if (byteLength > BYTES_MAX) throw new DOMException(`getRandomValues gives at most ${BYTES_MAX} bytes, not ${byteLength}`, "QuotaExceededError");
    if (byteLength > 0) new Uint8Array(buffer, byteOffset, byteLength).set(drawBytes(byteLength));
    return array;
  }

  randomUUID(): string {
    return drawUuid();
  }
}

expose(Crypto, "Crypto");

export const crypto = new Crypto(INTERNAL);
