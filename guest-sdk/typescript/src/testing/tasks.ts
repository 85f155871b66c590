// The tasks of an action under test, and its clock, which jumps to the next timer when nothing else is going on.

import { AsyncLocalStorage, createHook } from "node:async_hooks";
import type { Finished } from "../contract.js";
import type { Host } from "../host.js";
import { type Steps, STUCK } from "../loop.js";

/** The host of the action whose code runs now. Stand-ins run outside of it, with the real timers and the real `fetch`. */
export const running = new AsyncLocalStorage<Host | undefined>();

const { setTimeout: realTimeout, clearTimeout: clearRealTimeout, setImmediate: realImmediate } = globalThis;

/** A stand-in that has not answered after this much real time is taken to be slower than the action's next timer. */
const PATIENCE_MS = 1000;

/** Node may still load a module or compress a stream. A count of 1 ms waits leaves it more time on a busy machine. */
const IDLE_WAITS_MAX = 2000;

export class FakeTasks {
  /** The time that has passed for the action. */
  elapsedMs = 0;
  private last = 0;
  /** Stand-ins that have not answered yet. */
  private readonly pending = new Set<number>();
  /** Results, in the order of the times at which they arrive. */
  private arriving: { at: number; finished: Finished }[] = [];
  /** Work of Node's `crypto` on other threads. In the engine it takes no turn of the loop. */
  private readonly jobs = new Set<number>();
  /** Tasks that take turns, in their order. Of each lane, only the first has begun. */
  private turns: { task: number; lane: string; begin: () => void }[] = [];
  private wake: (() => void) | undefined;

  /** A task that never ends, unless `begin` gives it work. */
  idle(): number {
    return ++this.last;
  }

  /** `delayOf` says how long the result takes on the action's clock. Tasks of one `lane` run one after the other. */
  start<T>(work: () => T | Promise<T>, delayOf: (value?: T) => number = () => 0, lane?: string): number {
    const task = ++this.last;
    const begin = (): void => this.begin(task, work, delayOf);
    const waits = this.turns.some((turn) => turn.lane === lane);
    if (lane !== undefined) this.turns.push({ task, lane, begin });
    if (!waits) begin();
    return task;
  }

  begin<T>(task: number, work: () => T | Promise<T>, delayOf: (value?: T) => number): void {
    const began = this.elapsedMs;
    const arrive = (finished: Finished, delay: number): void => {
      if (!this.pending.delete(task)) return;
      this.arriving = [...this.arriving, { at: began + delay, finished }].sort((one, other) => one.at - other.at);
      this.wake?.();
    };
    this.pending.add(task);
    running.run(undefined, async () => work()).then(
      (value) => arrive({ task, value }, delayOf(value)),
      (error: unknown) => arrive({ task, error }, delayOf()),
    );
  }

  private endTurn(task: number): void {
    const ended = this.turns.find((turn) => turn.task === task);
    if (!ended) return;
    const [first, next] = this.turns.filter(({ lane }) => lane === ended.lane);
    this.turns = this.turns.filter((turn) => turn !== ended);
    if (first === ended) next?.begin();
  }

  cancel(task: number): void {
    this.pending.delete(task);
    this.arriving = this.arriving.filter(({ finished }) => finished.task !== task);
    this.endTurn(task);
  }

  /** Drives the loop of one call. With `stuck`, it throws that sentence if the code waits for nothing that could come. */
  async drive<T>(host: Host, steps: Steps<T>, stuck?: string): Promise<T> {
    const hook = createHook({
      init: (id, type) => void (type.endsWith("REQUEST") && running.getStore() === host && this.jobs.add(id)),
      after: (id) => void (this.jobs.delete(id) && this.wake?.()),
    }).enable();
    try {
      let finished: Finished | null | undefined;
      for (let idleWaits = 0; ; ) {
        const step = running.run(host, () => steps.next(finished));
        if (step.done) return step.value;
        if (stuck && step.value !== undefined) {
          const isIdle = (step.value === STUCK || step.value === Infinity) && this.pending.size + this.arriving.length + this.jobs.size === 0;
          idleWaits = isIdle ? idleWaits + 1 : 0;
          if (idleWaits > IDLE_WAITS_MAX) throw new Error(stuck);
        }
        finished = step.value === undefined ? await new Promise<undefined>((resolve) => realImmediate(() => resolve(undefined))) : await this.wait(step.value);
      }
    } finally {
      hook.disable();
      this.pending.clear();
      this.jobs.clear();
      this.arriving = [];
      this.turns = [];
    }
  }

  /** Null if the timeout has passed; undefined if the loop should look again. */
  private async wait(timeout: number): Promise<Finished | null | undefined> {
    const ahead = Math.min(timeout === STUCK ? Infinity : timeout, (this.arriving[0]?.at ?? Infinity) - this.elapsedMs);
    // The code may wait for something of Node's that the loop does not know.
    if (ahead === Infinity) return void (await this.isWoken(1));
    if (ahead > 0 && this.jobs.size > 0) {
      if (await this.isWoken(PATIENCE_MS)) return undefined;
      this.jobs.clear();
    }
    if (ahead > 0 && this.pending.size > 0 && (await this.isWoken(Math.min(ahead, PATIENCE_MS)))) return undefined;
    this.elapsedMs += Math.max(0, ahead);
    if ((this.arriving[0]?.at ?? Infinity) > this.elapsedMs) return null;
    const { finished } = this.arriving.shift()!;
    this.endTurn(finished.task);
    return finished;
  }

  private isWoken(withinMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const timer = realTimeout(() => resolve(false), withinMs);
      this.wake = () => {
        clearRealTimeout(timer);
        resolve(true);
      };
    });
  }
}
