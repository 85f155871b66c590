// The state of an entity as texts, so that two states can be compared and the field named that differs.

import { utf8 } from "#codec";
import { NONE, type Outcome } from "./contract.js";
import { Code, Rejection } from "./rejection.js";

/** The command by which the host asks for a picture. */
export const PICTURE = "stead.Picture";
/** The host gets no picture of a larger state. */
const ENTRIES_MAX = 20_000;
const DEPTH_MAX = 100;

/** Values by their paths: `items[0].name`. */
export type Picture = Map<string, string>;

export function picture(state: object, entriesMax = Infinity): Picture {
  const entries: Picture = new Map();
  const within: object[] = [];
  const visit = (path: string, value: unknown): void => {
    if (entries.size > entriesMax) return;
    if (typeof value !== "object" || value === null) return void entries.set(path, shown(value));
    if (within.includes(value) || within.length > DEPTH_MAX) return void entries.set(path, "..");
    if (value instanceof Date) return void entries.set(path, `Date(${value.getTime()})`);
    if (ArrayBuffer.isView(value)) return void entries.set(path, `[${String(value)}]`);
    within.push(value);
    const keyOf = (key: unknown, at: number) => (typeof key === "object" && key !== null ? `#${at}` : shown(key));
    if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
      let at = 0;
      for (const [key, item] of value.entries()) visit(`${path}[${keyOf(key, at++)}]`, item);
    } else {
      for (const [key, item] of Object.entries(value)) {
        visit(/^[\w$]+$/.test(key) ? `${path}${path && "."}${key}` : `${path}[${shown(key)}]`, item);
      }
    }
    within.pop();
  };
  visit("", state);
  return entries;
}

function shown(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  return typeof value === "function" || typeof value === "symbol" ? typeof value : String(value);
}

/** The answer to `PICTURE`: a line for each entry, with a tab between path and value. */
export function pictureOutcome(state: object): Outcome {
  const entries = picture(state, ENTRIES_MAX);
  if (entries.size > ENTRIES_MAX) throw new Rejection(Code.ResourceExhausted, "the state is too large for a picture");
  const text = Array.from(entries, (entry) => entry.join("\t")).join("\n");
  return { answer: { tag: "reply", val: utf8(text) }, effects: [], events: [], stateChange: NONE, timers: [] };
}
