// The globals of a function. Most are in the file that scripts/globals.js writes.

// eslint-disable-next-line @typescript-eslint/triple-slash-reference -- an import would make this file a module
/// <reference path="./dist/globals.d.ts" />
// eslint-disable-next-line @typescript-eslint/triple-slash-reference -- the same
/// <reference path="./dist/console.d.ts" />
// eslint-disable-next-line @typescript-eslint/triple-slash-reference -- the same
/// <reference path="./wasm.d.ts" />

/* eslint-disable no-var -- only a var is also a property of globalThis */
declare var self: typeof globalThis;
declare var navigator: Navigator;
declare var Navigator: { prototype: Navigator; new (): Navigator };

interface Navigator {
  readonly userAgent: string;
  readonly hardwareConcurrency: number;
  readonly language: string;
  readonly languages: readonly string[];
  readonly platform: string;
}

interface RequestInit {
  /** Node.js needs it if the body is a stream. */
  duplex?: "half";
}

// A pattern, so that Cloudflare's own declaration wins if the project has it.
declare module "cloudflare:workers*" {
  /** The settings and granted secrets. Read them in a request, not while the module is loaded. */
  export const env: Readonly<Record<string, string | undefined>>;
  export function waitUntil(promise: Promise<unknown>): void;
}

// With Node's names, so that they merge with those of @types/node.
declare namespace NodeJS {
  interface Timeout {
    ref(): this;
    unref(): this;
    hasRef(): boolean;
    refresh(): this;
    [Symbol.toPrimitive](): number;
  }
  interface Immediate {
    ref(): this;
    unref(): this;
    hasRef(): boolean;
  }
}

declare function setTimeout<A extends unknown[]>(callback: (...values: A) => void, milliseconds?: number, ...values: A): NodeJS.Timeout;
/** For `new Promise((resolve) => setTimeout(resolve, 10))`. */
declare function setTimeout(callback: (value: void) => void, milliseconds?: number): NodeJS.Timeout;
declare function setInterval<A extends unknown[]>(callback: (...values: A) => void, milliseconds?: number, ...values: A): NodeJS.Timeout;
declare function setImmediate<A extends unknown[]>(callback: (...values: A) => void, ...values: A): NodeJS.Immediate;
declare function setImmediate(callback: (value: void) => void): NodeJS.Immediate;
declare function clearTimeout(timer: NodeJS.Timeout | number | undefined): void;
declare function clearInterval(timer: NodeJS.Timeout | number | undefined): void;
declare function clearImmediate(immediate: NodeJS.Immediate | undefined): void;
