// Calls a crate of `libraries/` from the build itself, as `engine/src/library.rs` does from a function.

import { readFileSync } from "node:fs";

interface Exports {
  put(word: bigint): void;
  run(): bigint;
  take(): bigint;
}

export function readLibrary(name: string): Uint8Array<ArrayBuffer> {
  return readFileSync(new URL(`../libraries/${name}.wasm`, import.meta.url));
}

export function loadLibrary(name: string): (operation: string, ...values: (string | Uint8Array)[]) => Uint8Array {
  const { put, run, take } = new WebAssembly.Instance(new WebAssembly.Module(readLibrary(name))).exports as unknown as Exports;
  return (...values) => {
    for (const bytes of values.map((value) => Buffer.from(value as Uint8Array))) {
      const words = new BigInt64Array(Math.ceil(bytes.length / 8));
      new Uint8Array(words.buffer).set(bytes);
      for (const word of [BigInt(bytes.length), ...words]) put(word);
    }
    const status = Number(run());
    const length = Math.floor(status / 2);
    const result = Buffer.from(BigInt64Array.from({ length: Math.ceil(length / 8) }, () => take()).buffer, 0, length);
    if (status % 2 === 1) throw new Error(result.toString());
    return result;
  };
}
