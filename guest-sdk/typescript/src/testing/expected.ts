// The effects and timers that a test expects.

import { type Call, targetOf, withCalendar } from "../call.js";
import type { Effect, TimerChange } from "../contract.js";
import { dueMsOf } from "./calendar.js";

/** An effect that nobody waits for. */
export function effect(call: Call<any>): Effect {
  return { call: targetOf(call), synchronous: false };
}

/** An effect that the caller's answer waits for. */
export function effectSync(call: Call<any>): Effect {
  return { call: targetOf(call), synchronous: true };
}

export interface ExpectedTimer {
  name: string;
  set?: { dueMs: number; everyMs?: number; method: string; payload: Uint8Array };
}

/** A timer that is set, due at a time in milliseconds since 1970; `every` repeats it, by milliseconds or a calendar. */
export function timer(name: string, dueMs: number, call: Call<any>, every?: number | { cron: string; zone: string }): ExpectedTimer {
  const method = typeof every === "object" ? withCalendar(call.method, every) : call.method;
  return { name, set: { dueMs, ...(typeof every === "number" && { everyMs: every }), method, payload: call.payload } };
}

/** A timer that is cancelled. */
export function noTimer(name: string): ExpectedTimer {
  return { name };
}

export function timerOf({ name, timer }: TimerChange, nowMs: number): ExpectedTimer {
  if (!timer) return { name };
  const { everyMs, method, payload } = timer;
  const dueMs = dueMsOf(timer, nowMs);
  return { name, set: { dueMs, ...(everyMs !== null && { everyMs: Number(everyMs) }), method, payload } };
}
