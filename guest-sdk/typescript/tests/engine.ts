// The engine's protobuf behind the interface of Node's, so that the same tests run on both.

import { readFileSync } from "node:fs";
import { link } from "../src/build/engine.js";
import type { Field, MessageType } from "../src/protobuf/types.js";

/** JavaScript that makes the value. This function runs on both sides. */
function source(value: any): string {
  if (typeof value === "function") return `types["${value.$type}"]`;
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value !== "object" || value === null) return Object.is(value, -0) ? "-0" : String(value);
  if (value instanceof Uint8Array) return `new Uint8Array([${value}])`;
  if (value instanceof Promise) return "Promise.resolve()";
  if (value instanceof Map) return `new Map(${source([...value])})`;
  if (Array.isArray(value)) return `[${value.map(source)}]`;
  return `{${Object.entries(value).map(([key, inner]) => `${key}: ${source(inner)}`)}}`;
}

const { exports, printed, put } = link(readFileSync(new URL("../dist/engine.wasm", import.meta.url)));
const text = (value: string) => put(new TextEncoder().encode(value));

// The constructor of entities evaluates its first argument.
exports["load"]!(
  ...text(`(engine) => {
    const types = {};
    ${source}
    engine.exports = { create(code) {
      try { engine.print("return " + source(eval(code))); } catch (error) { engine.print("throw new Error(" + source(error.message) + ")"); }
    } };
  }`),
);

function inEngine(code: string): any {
  exports["stead:function/entity@0.1.0#[constructor]instance"]!(...text(code), ...text(""));
  return new Function(printed.pop()!)();
}

/** A type that contains no other type than itself. */
export function message(name: string, fields: () => readonly Field[]): MessageType<any> {
  let isDeclared = false;
  const run = (method: string) => (value: unknown) => {
    if (!isDeclared) inEngine(`void (types["${name}"] = engine.message("${name}", () => ${source(fields())}))`);
    isDeclared = true;
    return inEngine(`types["${name}"]${method}(${source(value)})`);
  };
  return Object.assign(run(""), { $type: name, encode: run(".encode"), decode: run(".decode") });
}
