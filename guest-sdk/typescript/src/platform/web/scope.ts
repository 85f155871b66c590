// What code asks of the place where it runs.

import { expose, INTERNAL, internal } from "./idl.js";

export const self = globalThis;

export class Navigator {
  constructor(key: unknown = undefined) {
    internal(key);
  }

  get userAgent(): string {
    return "Stead";
  }

  get hardwareConcurrency(): number {
    return 1;
  }

  get language(): string {
    return "en-US";
  }

  get languages(): readonly string[] {
    return [this.language];
  }

  get platform(): string {
    return "";
  }
}
expose(Navigator, "Navigator");

export const navigator = new Navigator(INTERNAL);
