// The event loop of one call of an action. The engine and the test kit each drive it in their own way.
//
// Most calls await a few tasks, and have no timer. In an interpreter every collection, closure and generator takes
// about as long as such a handler's own code, so a loop begins empty, and makes each part at its first use.
//
// If an HTTP handler responds while a read of the request's body or a `setTimeout` is pending, the log says so. It does
// not mention a timer with `unref()`, or a timer that was pending when a race began.

import type { Call } from "./call.js";
import type { Finished, Target } from "./contract.js";
import { type Host, host } from "./host.js";
import { Task } from "./loop/task.js";
import { type Alarm, type Alarms, Timers } from "./loop/timers.js";
import { Code, Rejection } from "./rejection.js";

/**
 * A step asks its driver to run the jobs of promises (undefined), or to wait at most so many milliseconds for a task of the host. With
 * `STUCK`, the loop knows of nothing that could still happen.
 */
export type Steps<T> = Generator<number | undefined, T, Finished | null | undefined>;
export const STUCK = -1;

/** How far the handler of a call has come. */
export interface Progress {
  state: "running" | "succeeded" | "rejected" | "crashed";
}

/** The host ends this sleep at the caller's deadline. */
const FOREVER = 2n ** 63n;
/** It ends this one also when the client goes away. */
export const UNTIL_GONE = FOREVER + 1n;
/** Further calls and requests of the context wait here, far below the limit of the host, which runs fewer at once anyway. */
const HANDED_OVER_MAX = 1024;
const EMPTY: readonly never[] = [];

/** The loop of the running action. `what` names the function that needs it. */
export function loop(what: string): Loop {
  const running = host().loop;
  if (!running) throw new Error(`only an action can use ${what}: an entity sets a timer or adds an effect, and a workflow sleeps or takes a step`);
  return running;
}

export class Loop {
  /** Undefined until the call sets a timer or an immediate, or sleeps. */
  timers: Timers | undefined;
  private failures_: WeakSet<object> | undefined;
  /** A call that is the only task. It is in no collection until something asks for `tasks`. */
  private lone: Task | undefined;
  private tasks_: Set<Task> | undefined;
  private byNumber: Map<number, Task> | undefined;
  private queued: Set<() => void> | undefined;
  private sleeps: Map<Task, Alarm> | undefined;
  /** The short timers and the immediates that were pending when the handler ended. */
  private lastTurns: Set<unknown> | undefined;
  /** The last call or request of the context, and the last one whose promise was dropped. */
  private last: Task | undefined;
  private dropped: Task | undefined;
  /** Whether the code that runs now is the continuation of a task that was overtaken. */
  private isAside: boolean | undefined;
  private deadline: Task | undefined;
  private gone: unknown;
  private watch: { task: Task; signal: AbortSignal } | undefined;
  private isClosed: boolean | undefined;
  private hasCutOff: boolean | undefined;

  constructor(readonly host: Host) {}

  get alarms(): Alarms {
    return (this.timers ??= new Timers(this.host)).alarms;
  }

  get immediates(): Set<() => void> {
    return (this.timers ??= new Timers(this.host)).immediates;
  }

  /** The failures of streamed requests, and that of the signal. They reject the call even as the cause of another error. */
  get failures(): WeakSet<object> {
    return (this.failures_ ??= new WeakSet());
  }

  /** All that have not ended, sleeps included. */
  private get tasks(): Set<Task> {
    if (this.tasks_) return this.tasks_;
    this.tasks_ = new Set();
    if (this.lone) {
      this.tasks_.add(this.lone);
      this.byNumber = new Map([[this.lone.number, this.lone]]);
      this.last = this.lone;
      this.lone = undefined;
    }
    return this.tasks_;
  }

  now(): number {
    return (this.timers ?? this.host).now();
  }

  /** `begin` starts a task of the host. */
  start<T>(task: Task<T>, begin: () => number): Task<T> {
    if (this.add(task)) this.begin(task, begin);
    return task;
  }

  /** The same, after the calls and requests whose promises were dropped: code that ignores them can only mean them to happen in order. */
  startInOrder<T>(task: Task<T>, begin: () => number): Task<T> {
    if (!this.add(task)) return task;
    if (this.last?.isDropped(this.host)) this.dropped = this.last;
    this.last = task;
    if (!this.dropped && !this.queued?.size && (this.byNumber?.size ?? 0) < HANDED_OVER_MAX) {
      this.begin(task, begin);
    } else {
      this.enqueue(task, begin);
    }
    return task;
  }

  private enqueue(task: Task, begin: () => number): void {
    const queue = (): void => void (this.queued ??= new Set()).add(() => this.begin(task, begin));
    if (this.dropped && this.has(this.dropped)) (this.dropped.followers ??= []).push(queue);
    else queue();
    this.handOver();
  }

  private handOver(): void {
    if (!this.queued) return;
    for (const begin of this.queued) {
      if ((this.byNumber?.size ?? 0) >= HANDED_OVER_MAX) return;
      this.queued.delete(begin);
      begin();
    }
  }

  /** A call of the context. The host gets `target`, which may wrap the call. */
  call<R extends object>(call: Call<R>, target: Target): Promise<R> {
    const task = new Task<R>("always", call, true);
    if (this.lone || this.tasks_ || this.isClosed) return this.startInOrder(task, () => this.host.startCall(target)).promise;
    try {
      task.number = this.host.startCall(target);
      this.lone = task;
    } catch (error) {
      task.settle({ task: 0, error });
    }
    return task.promise;
  }

  /** A request of the context. `read` makes its result. */
  perform<T, R>(what: string, begin: () => number, read: (value: T) => R): Promise<R> {
    const task = new Task<R>("always", what, true);
    task.read = read;
    return this.startInOrder(task, begin).promise;
  }

  /** Sleeps are alarms, so they end in the order of their times however busy the machine is. */
  sleep(milliseconds: number): Promise<void> {
    if (this.gone) return Promise.reject(this.gone);
    const task = new Task<void>("if-wanted", undefined, true);
    if (!this.add(task)) return task.promise;
    const alarm = { due: this.now() + milliseconds, ring: () => this.end(task, { task: 0 }) };
    this.alarms.add(alarm);
    (this.sleeps ??= new Map()).set(task, alarm);
    if (!this.deadline) {
      this.deadline = this.start(new Task("never"), () => this.host.startSleep(FOREVER));
      this.deadline.promise.catch((error: unknown) => this.endSleeps(error));
    }
    return task.promise;
  }

  /** The host watches the client from the first use on. The build provides the two globals if any code reads a `signal`. */
  get signal(): AbortSignal {
    if (this.watch) return this.watch.signal;
    const controller = new AbortController();
    const task = this.start(new Task("never"), () => this.host.startSleep(UNTIL_GONE));
    task.promise.catch((cause: Rejection) => {
      this.failures.add(cause);
      controller.abort(Object.assign(new DOMException(cause.message, cause.code === Code.Cancelled ? "AbortError" : "TimeoutError"), { cause }));
    });
    return (this.watch = { task, signal: controller.signal }).signal;
  }

  cancel(task: Task, reason: unknown): void {
    if (!this.tasks.delete(task)) return;
    if (this.byNumber?.delete(task.number)) this.host.cancelTask(task.number);
    task.reject(reason);
    this.handOver();
  }

  /** The code no longer needs what it was waiting for. */
  overtake(how: NonNullable<Task["overtaken"]>, racers?: ReadonlySet<unknown>): void {
    for (const task of this.tasks) {
      if (task.isAwaited && task.overtaken !== "by-race") task.overtaken = how;
      if (racers && task.derived) task.hasRaced ||= racers.has(task.derived) || racers.has(task.caught ?? task.promise);
    }
  }

  /** The name of a call or a request that runs, and whose result the code may have taken for granted. `fetch` cannot tell. */
  get unawaited(): string | undefined {
    return [...this.tasks].find(({ what, isAwaited, holds, overtaken }) => what && !overtaken && (!isAwaited || holds === "if-wanted"))?.what;
  }

  has(task: Task): boolean {
    return this.tasks.has(task);
  }

  get isOpen(): boolean {
    return !this.isClosed;
  }

  /** The loop runs until the handler has ended, and then until nothing holds the response back. */
  goesOn({ state }: Progress): boolean {
    return state === "running" || (state !== "crashed" && this.isBusy && this.holdsBack(state === "succeeded"));
  }

  private holdsBack(hasSucceeded: boolean): boolean {
    const { immediates, alarms } = this;
    this.lastTurns ??= new Set([...immediates, ...alarms.sorted.filter((alarm) => alarm.isShort)]);
    for (const turn of this.lastTurns) {
      if (immediates.has(turn as () => void) || alarms.sorted.includes(turn as Alarm)) return true;
      this.lastTurns.delete(turn);
    }
    for (const { holds, overtaken, isAwaited } of this.tasks) {
      if (overtaken === "by-race" || (overtaken && isAwaited)) continue;
      if (holds === "always" || (holds === "if-wanted" && isAwaited && hasSucceeded)) return true;
    }
    return false;
  }

  /** Begins a turn: the step that waits for the host. */
  timeout(): number {
    const timeout = this.timers?.timeout();
    if (timeout !== undefined) return timeout;
    if (this.lone) return Infinity;
    const endless = this.deadline && this.has(this.deadline) ? 1 : 0;
    return (this.byNumber?.size ?? 0) === endless ? STUCK : Infinity;
  }

  /** Takes the result of the wait. The jobs of promises come next. */
  waited(finished: Finished | null | undefined): void {
    const { lone } = this;
    if (lone && lone.number === finished?.task) {
      this.lone = undefined;
      lone.settle(finished);
    } else if (finished) {
      const task = this.byNumber?.get(finished.task);
      if (task) this.end(task, finished);
    }
    this.timers?.waited(finished === null);
  }

  /** Ends a turn. Only what is there now runs, so that neither timers nor immediates keep the host's tasks waiting. */
  *ring({ immediates, alarms, due }: Timers, progress: Progress): Steps<void> {
    for (const immediate of [...immediates]) {
      if (!this.goesOn(progress)) return;
      if (!immediates.delete(immediate)) continue;
      this.isAside = false;
      immediate();
      yield;
    }
    for (const alarm of due) {
      if (!this.goesOn(progress)) return;
      if (alarms.sorted[0] !== alarm) continue;
      alarms.sorted.shift();
      this.isAside = false;
      alarm.ring();
      yield;
    }
  }

  get isBusy(): boolean {
    return !!this.lone || !!this.tasks_?.size || !!this.timers?.hasPending;
  }

  /** After `close`: code still waits for something, and may hold a lock, a place in a queue or a cached promise. */
  get hasLeftWork(): boolean {
    return this.hasCutOff || this.immediates.size > 0 || this.alarms.sorted.some((alarm) => alarm.isNeeded?.());
  }

  /**
   * Rejects the calls, requests and reads that are left, so that their code can clean up. What the code starts
   * from now on never ends. Returns the names of those whose loss may be a surprise. A test runner would take the rejections for failures.
   */
  close(rejects = true): readonly string[] {
    this.isClosed = true;
    if (!this.lone && !this.tasks_?.size) return EMPTY;
    const left = [...this.tasks].filter((task) => task !== this.deadline && task !== this.watch?.task && !this.sleeps?.has(task));
    for (const task of rejects ? left : []) task.reject(new Rejection(Code.Cancelled, "the action has ended"));
    this.tasks.clear();
    const sleeps = [...(this.sleeps?.keys() ?? EMPTY)].some(({ isAwaited, hasRaced }) => isAwaited && !hasRaced);
    this.hasCutOff = sleeps || left.length > 0;
    const names = left.flatMap(({ what, hasRaced }) => (hasRaced ? [] : (what ?? [])));
    return sleeps ? [...names, "the code after a ctx.sleep"] : names;
  }

  private add(task: Task): boolean {
    if (this.isClosed) return false;
    if (this.isAside) task.overtaken = "otherwise";
    this.tasks.add(task);
    return true;
  }

  private begin(task: Task, begin: () => number): void {
    try {
      task.number = begin();
      (this.byNumber ??= new Map()).set(task.number, task);
    } catch (error) {
      this.settle(task, { task: 0, error });
    }
  }

  private end(task: Task, finished: Finished): void {
    this.isAside = task.overtaken !== undefined;
    this.settle(task, finished);
    if (this.queued) this.handOver();
  }

  private settle(task: Task, finished: Finished): void {
    this.tasks.delete(task);
    this.sleeps?.delete(task);
    this.byNumber?.delete(task.number);
    task.settle(finished);
    if (task.followers) for (const follower of task.followers) follower();
  }

  private endSleeps(error: unknown): void {
    this.gone = error;
    for (const [task, alarm] of this.sleeps ?? EMPTY) {
      this.alarms.remove(alarm);
      this.settle(task, { task: 0, error });
    }
  }
}

/** Makes `Promise.race` and `Promise.any` tell the running loop when they are decided. */
export function watchRaces(running: () => Loop | undefined): void {
  for (const name of ["race", "any"] as const) {
    const original: (values: Iterable<unknown>) => Promise<unknown> = Promise[name];
    const watching = {
      [name](this: PromiseConstructor, values: Iterable<unknown>): Promise<unknown> {
        const [result, loop] = [original.call(this, values), running()];
        if (!loop) return result;
        for (const alarm of loop.alarms.sorted) alarm.hasWork = false;
        // Nothing tells which tasks are behind other promises, so all are overtaken. The log names those that are lost.
        const racers = new Set<unknown>(Array.isArray(values) ? values : []);
        const decided = (): void => loop.overtake("by-race", racers);
        return result.then(
          (value) => (decided(), value),
          (error: unknown) => {
            decided();
            throw error;
          },
        );
      },
    };
    Object.assign(Promise, watching);
  }
}
