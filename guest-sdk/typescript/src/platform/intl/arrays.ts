// The `toLocaleString` of arrays, which in QuickJS does not pass its arguments on.

import { define } from "./namespace.js";

type Item = { toLocaleString(locales: unknown, options: unknown): unknown } | null | undefined;

/** An array that contains itself is empty there. */
const open = new Set<unknown>();

function toLocaleString(this: ArrayLike<Item>, locales?: unknown, options?: unknown): string {
  if (open.has(this)) return "";
  open.add(this);
  try {
    const texts = Array.from({ length: this.length }, (_, at) => this[at]).map((item) => (item === null || item === undefined ? "" : `${item.toLocaleString(locales, options)}`));
    return texts.join();
  } finally {
    open.delete(this);
  }
}

for (const prototype of [Array.prototype, Object.getPrototypeOf(Uint8Array.prototype)]) define(prototype, "toLocaleString", toLocaleString);
