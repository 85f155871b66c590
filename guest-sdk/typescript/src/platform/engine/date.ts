// A `Date` that reads and writes texts as that of V8 does.

import { parseDate } from "./date-parser.js";

const Native = Date;
const define = (object: object, name: string, value: unknown): unknown => Object.defineProperty(object, name, { value });

const Reading = new Proxy(Native, {
  construct(_, values, target) {
    const isText = values.length === 1 && (typeof values[0] === "string" || values[0] instanceof String);
    return Reflect.construct(Native, isText ? [parseDate(`${values[0]}`)] : values, target);
  },
  apply: () => new Native().toString(),
});

define(globalThis, "Date", Reading);
define(Native.prototype, "constructor", Reading);
define(Native, "parse", (text: unknown): number => parseDate(`${text}`));

for (const name of ["toString", "toTimeString"] as const) {
  const plain = Native.prototype[name];
  define(Native.prototype, name, function (this: Date): string {
    return plain.call(this).replace(/GMT\+0000$/, "$& (Coordinated Universal Time)");
  });
}
