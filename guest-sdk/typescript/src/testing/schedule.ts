// The timers of an entity under test.

import type { Timer, TimerChange } from "../contract.js";

export class Schedule {
  private readonly timers = new Map<string, { dueMs: number; timer: Timer }>();

  change(changes: readonly TimerChange[], nowMs: number): void {
    for (const { name, timer } of changes) {
      this.timers.delete(name);
      if (timer) this.timers.set(name, { dueMs: Number(timer.due.val) + (timer.due.tag === "after-ms" ? nowMs : 0), timer });
    }
  }

  /** Takes the first timer that is due until then. One that repeats is set again. */
  take(nowMs: number, untilMs: number): { name: string; atMs: number; timer: Timer } | undefined {
    const [first] = [...this.timers].sort(([, one], [, other]) => one.dueMs - other.dueMs);
    if (!first || first[1].dueMs > untilMs) return undefined;
    const [name, { dueMs, timer }] = first;
    if (timer.everyMs !== null && timer.everyMs < 100n) throw new Error(`the timer "${name}" repeats faster than every 100 ms`);
    const atMs = Math.max(nowMs, dueMs);
    this.timers.delete(name);
    if (timer.everyMs !== null) this.timers.set(name, { dueMs: atMs + Number(timer.everyMs), timer });
    return { name, atMs, timer };
  }
}
