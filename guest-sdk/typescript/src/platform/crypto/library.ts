// Calls `libraries/crypto`. A bundle that keeps none of these functions has no such library.

import { call as callLibrary } from "../libraries/crypto.js";

export type Bytes = Uint8Array<ArrayBuffer>;
type Argument = string | number | Uint8Array;

export function call(...values: Argument[]): Bytes {
  const [operation, ...rest] = values.map((value) => (typeof value === "number" ? String(value) : value));
  return callLibrary(operation as string, ...rest);
}

export function holds(...values: Argument[]): boolean {
  return call(...values)[0] === 1;
}

export function listOf(...values: Argument[]): Bytes[] {
  const all = call(...values);
  const items = [];
  for (let at = 0; at < all.length; ) {
    const end = at + 4 + new DataView(all.buffer).getUint32(at, true);
    items.push(all.slice(at + 4, end));
    at = end;
  }
  return items;
}

/** Gives the library's errors another form. */
export function failingAs<T>(make: (message: string) => Error, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw error instanceof Error && error.name === "Error" && !("code" in error) ? make(error.message) : error;
  }
}
