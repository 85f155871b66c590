// Finds states that depend on more than their events.

import { fail } from "node:assert";
import { Ambient, within } from "../ambient.js";
import type { Picture } from "../picture.js";

/** In this many milliseconds every part of a date changes. */
const LATER_MS = ((400 * 24 + 13) * 3600 + 1861) * 1000 + 7;

export const ONLY_APPLY = "only apply may change the state or put the time into it, and it must depend on neither random numbers nor a global";

/** A comparison with the clock may agree with the present at only one of these times. A host runs constructors at the second. */
export function otherTimes(nowMs: number): number[] {
  return [Math.max(nowMs, Date.now()) + LATER_MS, 0];
}

/** Runs code as a replay would: at another time, with other random numbers, and without showing what it logs. */
export function elsewhere<T>(run: () => T, nowMs = Date.now() + LATER_MS): T {
  const logs = ["log", "info", "debug", "warn", "error"] as const;
  const before = Object.fromEntries(logs.map((name) => [name, console[name]]));
  for (const name of logs) console[name] = () => {};
  try {
    return within(new Ambient(nowMs, BigInt(nowMs)), run);
  } finally {
    Object.assign(console, before);
  }
}

/** Fails with a sentence about the first field that differs. */
export function mustAgree(one: Picture, other: Picture, say: (field: string, one: string, other: string) => string): void {
  const field = [...one.keys(), ...other.keys()].find((path) => one.get(path) !== other.get(path));
  if (field !== undefined) fail(say(field, one.get(field) ?? "absent", other.get(field) ?? "absent"));
}
