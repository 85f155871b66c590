// The `console`, which QuickJS has not. The host shows what it prints.

import { masked } from "./masks.js";
import { framesOf, type Positions } from "./stack.js";

const DEPTH_MAX = 4;

export function createConsole(print: (text: string) => void, printError: (text: string) => void, positions: Positions) {
  const show = (value: unknown): string => {
    if (typeof value === "string") return value;
    return value instanceof Error ? describe(value, positions) : inspect(value, 0, []);
  };
  let indent = "";
  const to = (write: (text: string) => void) => (...values: unknown[]) => {
    const text = masked(format(values, show));
    write(`${indent ? indent + text.replaceAll("\n", `\n${indent}`) : text}\n`);
  };
  const [out, error] = [to(print), to(printError)];
  const assert = (condition: unknown, ...values: unknown[]) => condition || error("Assertion failed:", format(values, show));
  const trace = (...values: unknown[]) => error(describe(Object.assign(new Error(format(values, show)), { name: "Trace" }), positions));
  const group = (...values: unknown[]) => {
    if (values.length > 0) out(...values);
    indent += "  ";
  };
  const groupEnd = () => void (indent = indent.slice(2));
  const [counts, starts] = [new Map<string, number>(), new Map<string, number>()];
  const timeLog = (label = "default", ...values: unknown[]) =>
    starts.has(label) ? out("%s: %dms", label, Date.now() - starts.get(label)!, ...values) : error("No such label '%s' for console.time()", label);
  return {
    ...{ log: out, info: out, debug: out, dirxml: out, warn: error, error, assert, trace, group, groupCollapsed: group, groupEnd, timeLog },
    dir: (value: unknown) => out(inspect(value, 0, [])),
    table: (rows: unknown) => (Array.isArray(rows) ? rows.forEach((row, at) => out("%d: %O", at, row)) : out(rows)),
    count: (label = "default") => out("%s: %d", label, counts.set(label, (counts.get(label) ?? 0) + 1).get(label)),
    countReset: (label = "default") => void counts.delete(label),
    time: (label = "default") => void starts.set(label, Date.now()),
    timeEnd: (label = "default") => (timeLog(label), void starts.delete(label)),
    // As in Node when its output is no terminal.
    clear() {},
  };
}

/** Whatever was thrown, with its causes and the lines of the user's source. */
export function describe(error: unknown, positions: Positions): string {
  if (!(error instanceof Error)) return masked(`Uncaught ${typeof error === "string" ? error : inspect(error, 0, [])}`);
  const text = error.message ? `${error.name}: ${error.message}` : error.name;
  const cause = error.cause === undefined ? "" : `\ncaused by ${describe(error.cause, positions)}`;
  return masked(text) + framesOf(error.stack ?? "", positions).join("") + cause;
}

/** The first value may have places for the others, such as `%s`. */
function format([...values]: unknown[], show: (value: unknown) => string): string {
  const filled = (place: string): string => {
    if (place === "%%") return "%";
    if (values.length < 2) return place;
    const [value] = values.splice(1, 1);
    if (place === "%c") return "";
    if (place === "%j") return JSON.stringify(value);
    if (place === "%s" || (typeof value === "bigint" && place !== "%f")) return show(value);
    if (place === "%o" || place === "%O") return inspect(value, 0, []);
    return typeof value === "symbol" ? "NaN" : String(place === "%d" ? Number(value) : (place === "%i" ? parseInt : parseFloat)(value as string));
  };
  if (typeof values[0] === "string" && values.length > 1) values[0] = values[0].replace(/%[sdifjoOc%]/g, filled);
  return values.map(show).join(" ");
}

/** A value as one writes it in JavaScript. */
export function inspect(value: unknown, depth: number, within: readonly object[]): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "function") return `[function ${value.name || "(anonymous)"}]`;
  if (typeof value !== "object" || value === null) return String(value);
  if (within.includes(value)) return "[circular]";
  if (value instanceof Date) return Number.isNaN(value.getTime()) ? "Invalid Date" : value.toISOString();
  if (value instanceof Error) return `[${value.name}: ${value.message}]`;
  if (value instanceof Uint8Array) return `Uint8Array(${value.length})`;
  // Only the platform's own: that of a package expects the arguments that Node gives it.
  const own = Symbol.for("stead.clone") in value && Reflect.get(value, Symbol.for("nodejs.util.inspect.custom"));
  if (own) return String(own.call(value, depth, {}, (part: unknown) => inspect(part, depth + 1, within)));
  if (depth === DEPTH_MAX) return Array.isArray(value) ? "[..]" : "{..}";
  const inner = (part: unknown) => inspect(part, depth + 1, [...within, value]);
  if (Array.isArray(value)) return `[${value.map(inner).join(", ")}]`;
  if (value instanceof Set) return `Set {${[...value].map(inner).join(", ")}}`;
  if (value instanceof Map) return `Map {${Array.from(value, ([key, item]) => `${inner(key)} => ${inner(item)}`).join(", ")}}`;
  const fields = Object.entries(value).map(([key, item]) => `${key}: ${inner(item)}`);
  return fields.length ? `{ ${fields.join(", ")} }` : "{}";
}
