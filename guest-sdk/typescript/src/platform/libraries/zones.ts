import { engine } from "../../guest/engine.js";

/** Runs an operation of `libraries/zones`. Strings arrive as UTF-8. */
export function call(operation: string, ...values: (string | Uint8Array)[]): Uint8Array<ArrayBuffer> {
  return engine.library("stead:library/zones", [operation, ...values]);
}
