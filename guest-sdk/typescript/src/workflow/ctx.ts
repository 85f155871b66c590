// A workflow as its code sees it.

import type { Call } from "../call.js";
import { whole } from "../context.js";
import type { Init, MessageOf, Method, Service } from "../protobuf/types.js";
import { Code, Rejection } from "../rejection.js";
import type { Status } from "./messages.js";
import { RETRY_DEFAULT, type Run, type StepOutcome } from "./run.js";

/** The request of the method that starts a workflow: the one with the role START, or else the first. */
type InputOf<S> = {
  [K in keyof S]: S[K] extends { readonly role: "start"; readonly request: infer M } ? MessageOf<M> : never;
}[keyof S];

/**
 * A workflow: code that runs once for each entity of its service, even if the host restarts.
 *
 * The code runs until it awaits a step, a time or a signal. Every result is stored. To restore a lost instance, the SDK runs
 * the code again and gives it the stored results. So the code MUST ask for the same things in the same order when it is given
 * the same results: it takes the time, random numbers and results of other functions only from the context.
 */
export interface Workflow<S, R extends object> {
  /** If it throws a Rejection, the compensations of its steps are called, newest first, each until it succeeds. */
  run(context: WorkflowContext, input: InputOf<S>): Promise<Init<R>>;
}

/** The methods of a workflow's service that need code: queries that do not answer `stead.workflow.v1.Status`. */
export type WorkflowHandlers<S extends Service, R extends object> = {
  [K in keyof S as S[K] extends Method<any, infer O> & { readonly role: "query" } ? (O extends Status ? never : K) : never]: S[K] extends Method<
    infer I,
    infer O
  >
    ? (progress: Progress<R>, request: I) => Init<O>
    : never;
};

/** The state of a workflow, for its queries. */
export interface Progress<R> {
  readonly status: Status;
  /** If the workflow is completed: what its code returned. */
  readonly result: R | undefined;
}

export interface StepOptions<R extends object> {
  /** Limits each attempt, in milliseconds; the default is 30 s. */
  readonly timeout?: number;
  /** How often the step is tried again; the default is 9 times. */
  readonly retries?: number;
  /**
   * The pause before the second attempt, in milliseconds. Each further pause is twice as long, up to a minute, or `pause` if
   * that is longer. The default is 100, with pauses of up to 30 s.
   */
  readonly pause?: number;
  /**
   * Undoes the step if the workflow fails later. A call is made if the step succeeded or may have succeeded, so it MUST tolerate
   * that there is nothing to undo. A function computes the call from the reply, and is used only if the step succeeded.
   */
  readonly compensate?: Call<any> | ((reply: R) => Call<any>);
}

const NEVER = new Promise<never>(() => {});

export class WorkflowContext {
  constructor(private readonly run_: Run) {}

  /** The id of this workflow's entity. */
  get entityId(): string {
    return this.run_.entityId;
  }

  /** The time of the event after which the code continues: the same in every replay. */
  get now(): Date {
    return new Date(Number(this.run_.nowMs));
  }

  /** A random number from 0 to 1, without 1, the same in every replay. Not for secrets. */
  random(): number {
    return this.run_.random.fraction();
  }

  /**
   * Calls another function: `await ctx.step("charge", Account.charge({ .. }))`. The result is stored before the code continues;
   * a step that has a result is never called again.
   *
   * The call is retried if its target is unreachable, not deployed, overloaded, too slow or crashes; for an entity, all attempts
   * together take effect once. A Rejection is thrown at once, unless its code is UNAVAILABLE or ABORTED.
   *
   * `name` is shown in the status. It MUST not change while workflows with this step run.
   */
  step<R extends object>(name: string, call: Call<R>, options: StepOptions<R> = {}): Promise<R> {
    const run = this.run_;
    if (!run.isOpen) return NEVER;
    const { timeout, retries, pause, compensate } = options;
    const first = pause ?? RETRY_DEFAULT.pause;
    const retry =
      retries === undefined && pause === undefined
        ? RETRY_DEFAULT
        : { retries: retries ?? RETRY_DEFAULT.retries, pause: first, pauseMax: Math.max(first, 60_000) };
    return new Promise((resolve, reject) => {
      const settle = (outcome: StepOutcome) => {
        if ("rejection" in outcome) return reject(outcome.rejection);
        try {
          resolve(call.response.decode(outcome.reply));
        } catch (error) {
          reject(new Rejection(Code.Internal, `the reply to the step "${name}" is ${(error as Error).message}`));
        }
      };
      run.schedule({
        name,
        call: timeout === undefined ? call : call.withTimeout(timeout),
        retry,
        undo: typeof compensate === "function" ? (reply) => compensate(call.response.decode(reply)) : compensate,
        undoes: undefined,
        settle,
      });
    });
  }

  /** Waits for so many milliseconds, even if the host restarts meanwhile. */
  sleep(milliseconds: number): Promise<void> {
    const run = this.run_;
    if (!run.isOpen) return NEVER;
    return new Promise((resolve) => {
      const number = run.wait({ kind: "sleep", settle: resolve });
      run.dueAt(number, run.nowMs + whole(milliseconds));
    });
  }

  /**
   * Waits for a signal: the request of a method with the role SIGNAL, as in `await ctx.signal(Checkout.approve)`. Signals that
   * arrive earlier are kept, in order. With `within` it waits at most so many milliseconds, and then gives undefined. Use that
   * instead of Promise.race: the code cannot stop to wait, and the signal would be lost.
   */
  signal<I extends object>(method: Method<I, any>): Promise<I>;
  signal<I extends object>(method: Method<I, any>, options: { readonly within: number }): Promise<I | undefined>;
  signal<I extends object>(method: Method<I, any>, options?: { readonly within: number }): Promise<I | undefined> {
    const run = this.run_;
    if (method.service !== run.service || method.role !== "signal") {
      throw new TypeError(`${method.service}/${method.method} is no signal of ${run.service}: it needs (stead.workflow_role) = SIGNAL`);
    }
    if (!run.isOpen) return NEVER;
    const kept = run.takeKept(method.method);
    if (kept) {
      run.next++;
      return Promise.resolve(method.request.decode(kept));
    }
    return new Promise((resolve) => {
      const settle = (payload: Uint8Array | undefined) => resolve(payload && method.request.decode(payload));
      const number = run.wait({ kind: "signal", name: method.method, limited: options !== undefined, settle });
      if (options) run.dueAt(number, run.nowMs + whole(options.within));
    });
  }
}
