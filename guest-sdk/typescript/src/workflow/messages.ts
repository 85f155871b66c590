// Generated from stead/workflow/v1/workflow.proto by tests/workflow-messages.test.ts, except for the last lines.

import { Any } from "../protobuf/google.js";
import { message as $message } from "#codec";
import type { Events, MessageType as $MessageType } from "../protobuf/types.js";

/** The status of a workflow. */
export interface Status {
  state: State;
  /** The names of the steps and signals that it waits for, and "sleep". */
  waitingFor: string[];
  /** If it is completed: what its code returned. */
  result?: Any | undefined;
  /**
   * If it is compensating or failed: why, as a gRPC status code and a text. If it is running: INTERNAL while
   * its code crashes. If it is paused: why the step failed.
   */
  code: number;
  message: string;
  /** If it is compensating or failed: the names of the steps that were undone, in this order. */
  compensated: string[];
  /** Milliseconds since 1970-01-01T00:00:00Z; 0 before it has ended. */
  startedMs: bigint;
  endedMs: bigint;
  /** The steps that it waits for and that have failed so far. */
  retrying: Retry[];
  /** The work that this run has left undone. */
  dropped: Dropped[];
  /** How often it has continued as a new run. All other fields are of the present run. */
  run: number;
  /** The code has passed its point of no return. */
  committed: boolean;
}
export const Status: $MessageType<Status, "stead.workflow.v1.Status"> = /* @__PURE__ */ $message("stead.workflow.v1.Status", () => [
  [1, "state", "enum"],
  [2, "waitingFor", "string", "repeated"],
  [3, "result", Any],
  [4, "code", "uint32"],
  [5, "message", "string"],
  [6, "compensated", "string", "repeated"],
  [7, "startedMs", "uint64"],
  [8, "endedMs", "uint64"],
  [9, "retrying", Retry, "repeated"],
  [10, "dropped", Dropped, "repeated"],
  [11, "run", "uint32"],
  [12, "committed", "bool"],
]);

/** Work that a workflow has left undone. */
export interface Dropped {
  kind: DroppedKind;
  /** At most 100 bytes of it. Empty for all that came after 50 other names. */
  name: string;
  count: number;
}
export const Dropped: $MessageType<Dropped, "stead.workflow.v1.Dropped"> = /* @__PURE__ */ $message("stead.workflow.v1.Dropped", () => [
  [1, "kind", "enum"],
  [2, "name", "string"],
  [3, "count", "uint32"],
]);

/** A step that failed and is tried again. */
export interface Retry {
  /** The name of the step. */
  step: string;
  /** How many attempts have failed. */
  failed: number;
  /** Why the last one failed, as a gRPC status code and a text. */
  code: number;
  message: string;
  /** When the next one begins, milliseconds since 1970-01-01T00:00:00Z; 0 if it has begun, or is paused. */
  nextMs: bigint;
  /** The call undoes the step. */
  compensation: boolean;
  /** The next attempt waits for an operator. */
  paused: boolean;
}
export const Retry: $MessageType<Retry, "stead.workflow.v1.Retry"> = /* @__PURE__ */ $message("stead.workflow.v1.Retry", () => [
  [1, "step", "string"],
  [2, "failed", "uint32"],
  [3, "code", "uint32"],
  [4, "message", "string"],
  [5, "nextMs", "uint64"],
  [6, "compensation", "bool"],
  [7, "paused", "bool"],
]);

/**
 * The result of an effect whose call had the metadata `stead-result-to`. The host sends it to the workflow
 * with that effect, as the request of the method `stead.Result`.
 */
export interface StepResult {
  /** The value of `stead-result-to`. */
  token: string;
  /** A gRPC status code; 0 is success. */
  code: number;
  message: string;
  /** If it succeeded: the reply in protobuf's binary encoding. */
  reply: globalThis.Uint8Array;
  /** The function itself has rejected the call, so nothing was stored. */
  rejected: boolean;
  /**
   * The attempt may have taken effect, whatever its result: the host may have made it before, a forward has
   * failed, or an action has passed on the failure of its own call.
   */
  repeated: boolean;
  verdict: Verdict;
  /** The target has asked for no attempt within this time. */
  retryAfterMs: bigint;
  /** Those of the rejection. */
  details: Any[];
}
export const StepResult: $MessageType<StepResult, "stead.workflow.v1.StepResult"> = /* @__PURE__ */ $message("stead.workflow.v1.StepResult", () => [
  [1, "token", "string"],
  [2, "code", "uint32"],
  [3, "message", "string"],
  [4, "reply", "bytes"],
  [5, "rejected", "bool"],
  [6, "repeated", "bool"],
  [7, "verdict", "enum"],
  [8, "retryAfterMs", "uint64"],
  [9, "details", Any, "repeated"],
]);

/**
 * The request of the methods `stead.Retry`, `stead.Skip` and `stead.Resume`, which the host sends for an operator.
 * They fail with FAILED_PRECONDITION if there is nothing to retry, skip or resume.
 */
export interface Act {
  reason: string;
  /** Only steps of this name. Empty means any. */
  step: string;
}
export const Act: $MessageType<Act, "stead.workflow.v1.Act"> = /* @__PURE__ */ $message("stead.workflow.v1.Act", () => [
  [1, "reason", "string"],
  [2, "step", "string"],
]);

/**
 * Ends the workflow. The host sends it as the request of the method `stead.Cancel`, after which steps are
 * undone, or `stead.Terminate`, after which they are not.
 */
export interface End {
  reason: string;
}
export const End: $MessageType<End, "stead.workflow.v1.End"> = /* @__PURE__ */ $message("stead.workflow.v1.End", () => [
  [1, "reason", "string"],
]);

/** The response to the method `stead.Markers`, which the host calls after a replay. */
export interface Markers {
  /** The markers that the code declares. */
  declared: string[];
  /** Those at which this workflow takes the old way. */
  old: string[];
  /** The names of the steps whose stored request was another one than the code gives them now. */
  changedRequests: string[];
  /** Those of them that also had another compensation. */
  changedCompensations: string[];
}
export const Markers: $MessageType<Markers, "stead.workflow.v1.Markers"> = /* @__PURE__ */ $message("stead.workflow.v1.Markers", () => [
  [1, "declared", "string", "repeated"],
  [2, "old", "string", "repeated"],
  [3, "changedRequests", "string", "repeated"],
  [4, "changedCompensations", "string", "repeated"],
]);

/**
 * The code begins: the first event of a workflow, and one of each further run. The field 100 is the host's: it has
 * hashes of the first caller and request.
 */
export interface Started {
  /** The request of the method that started it. */
  input: globalThis.Uint8Array;
  atMs: bigint;
  /** The seed of its random numbers. */
  seed: bigint;
  /**
   * The rules by which the SDK runs the code, which a replay keeps. From 1 on, a step that nobody awaits is an
   * error, a signal outlasts a race that it loses, and `finally` runs at a cancellation. From 2 on, 1,000 steps
   * can begin at once, a sleep that loses a race has no timer, and Python's `gather` lets other branches continue.
   */
  rules: number;
  /** The markers at which the code took the new way when it continued after this event. */
  markers: string[];
}
export const Started: $MessageType<Started, "stead.workflow.v1.Started"> = /* @__PURE__ */ $message("stead.workflow.v1.Started", () => [
  [1, "input", "bytes"],
  [2, "atMs", "uint64"],
  [3, "seed", "uint64"],
  [4, "rules", "uint32"],
  [15, "markers", "string", "repeated"],
]);

/** A function is called. */
export interface StepScheduled {
  /** Steps, sleeps and awaited signals share one numbering, from 0. */
  step: number;
  /** From 1. */
  attempt: number;
  name: string;
  service: string;
  method: string;
  /** This call undoes the step of the same name. */
  compensation: boolean;
  /**
   * Of the first attempt's request, and of the request that undoes the step: the CRC-32 of the first 1,024 bytes,
   * begun with the length in place of 0, with its lowest bit set. 0 if there is none.
   */
  requestChecksum: number;
  undoChecksum: number;
  /** The entity that is called, if the target is one. The host fills it in. */
  entityId: string;
}
export const StepScheduled: $MessageType<StepScheduled, "stead.workflow.v1.StepScheduled"> = /* @__PURE__ */ $message("stead.workflow.v1.StepScheduled", () => [
  [1, "step", "uint32"],
  [2, "attempt", "uint32"],
  [3, "name", "string"],
  [4, "service", "string"],
  [5, "method", "string"],
  [6, "compensation", "bool"],
  [7, "requestChecksum", "uint32"],
  [8, "undoChecksum", "uint32"],
  [9, "entityId", "string"],
]);

/** An attempt failed, and there will be another. */
export interface StepFailed {
  step: number;
  attempt: number;
  code: number;
  message: string;
  retryAtMs: bigint;
  /** The attempt is known to have had no effect. */
  withoutEffect: boolean;
  /** The workflow is paused: the next attempt follows `Resumed`, and `retry_at_ms` is 0. */
  paused: boolean;
}
export const StepFailed: $MessageType<StepFailed, "stead.workflow.v1.StepFailed"> = /* @__PURE__ */ $message("stead.workflow.v1.StepFailed", () => [
  [1, "step", "uint32"],
  [2, "attempt", "uint32"],
  [3, "code", "uint32"],
  [4, "message", "string"],
  [5, "retryAtMs", "uint64"],
  [6, "withoutEffect", "bool"],
  [7, "paused", "bool"],
]);

/**
 * The beginning of a reply that is too large for one event. The next part, or `StepCompleted` with the rest,
 * follows.
 */
export interface StepReplyPart {
  step: number;
  data: globalThis.Uint8Array;
}
export const StepReplyPart: $MessageType<StepReplyPart, "stead.workflow.v1.StepReplyPart"> = /* @__PURE__ */ $message("stead.workflow.v1.StepReplyPart", () => [
  [1, "step", "uint32"],
  [2, "data", "bytes"],
]);

/** A step has its result. */
export interface StepCompleted {
  step: number;
  /** A gRPC status code; 0 is success. */
  code: number;
  message: string;
  reply: globalThis.Uint8Array;
  atMs: bigint;
  /** The function itself has rejected the call. */
  rejected: boolean;
  /** The function that was called. */
  service: string;
  method: string;
  /** The step has failed, but one of its attempts may have taken effect. */
  uncertain: boolean;
  /** Those of the rejection. */
  details: Any[];
  /** The markers at which the code took the new way when it continued after this event. */
  markers: string[];
}
export const StepCompleted: $MessageType<StepCompleted, "stead.workflow.v1.StepCompleted"> = /* @__PURE__ */ $message("stead.workflow.v1.StepCompleted", () => [
  [1, "step", "uint32"],
  [2, "code", "uint32"],
  [3, "message", "string"],
  [4, "reply", "bytes"],
  [5, "atMs", "uint64"],
  [6, "rejected", "bool"],
  [7, "service", "string"],
  [8, "method", "string"],
  [9, "uncertain", "bool"],
  [10, "details", Any, "repeated"],
  [15, "markers", "string", "repeated"],
]);

/** The code waits for a time: it sleeps, or awaits a signal with a time limit. */
export interface TimerSet {
  step: number;
  dueMs: bigint;
}
export const TimerSet: $MessageType<TimerSet, "stead.workflow.v1.TimerSet"> = /* @__PURE__ */ $message("stead.workflow.v1.TimerSet", () => [
  [1, "step", "uint32"],
  [2, "dueMs", "uint64"],
]);

export interface TimerFired {
  step: number;
  atMs: bigint;
  /** The markers at which the code took the new way when it continued after this event. */
  markers: string[];
}
export const TimerFired: $MessageType<TimerFired, "stead.workflow.v1.TimerFired"> = /* @__PURE__ */ $message("stead.workflow.v1.TimerFired", () => [
  [1, "step", "uint32"],
  [2, "atMs", "uint64"],
  [15, "markers", "string", "repeated"],
]);

export interface Signalled {
  /** The name of the method. */
  name: string;
  payload: globalThis.Uint8Array;
  atMs: bigint;
  /** The markers at which the code took the new way when it continued after this event. */
  markers: string[];
}
export const Signalled: $MessageType<Signalled, "stead.workflow.v1.Signalled"> = /* @__PURE__ */ $message("stead.workflow.v1.Signalled", () => [
  [1, "name", "string"],
  [2, "payload", "bytes"],
  [3, "atMs", "uint64"],
  [15, "markers", "string", "repeated"],
]);

/** Somebody has cancelled the workflow: its code ends, and its steps are undone. */
export interface Cancelled {
  message: string;
  atMs: bigint;
  /** The markers at which the code took the new way when it continued after this event. */
  markers: string[];
}
export const Cancelled: $MessageType<Cancelled, "stead.workflow.v1.Cancelled"> = /* @__PURE__ */ $message("stead.workflow.v1.Cancelled", () => [
  [1, "message", "string"],
  [2, "atMs", "uint64"],
  [15, "markers", "string", "repeated"],
]);

/** Somebody has terminated the workflow: its code ends, and nothing is undone. The last event. */
export interface Terminated {
  message: string;
  atMs: bigint;
  /** Empty if it was terminated without its code. */
  dropped: Dropped[];
}
export const Terminated: $MessageType<Terminated, "stead.workflow.v1.Terminated"> = /* @__PURE__ */ $message("stead.workflow.v1.Terminated", () => [
  [1, "message", "string"],
  [2, "atMs", "uint64"],
  [3, "dropped", Dropped, "repeated"],
]);

/** The code has passed its point of no return: no earlier step will be undone. */
export interface Committed {}
export const Committed: $MessageType<Committed, "stead.workflow.v1.Committed"> = /* @__PURE__ */ $message("stead.workflow.v1.Committed", () => [
]);

/**
 * An operator has ended the backoff of steps. A `StepScheduled` follows for each. Without steps, the operator has
 * retried the results and timers on which the code had crashed.
 */
export interface Retried {
  steps: number[];
  reason: string;
  atMs: bigint;
}
export const Retried: $MessageType<Retried, "stead.workflow.v1.Retried"> = /* @__PURE__ */ $message("stead.workflow.v1.Retried", () => [
  [1, "steps", "uint32", "packed"],
  [2, "reason", "string"],
  [3, "atMs", "uint64"],
]);

/** An operator has given paused steps all their attempts again. A `StepScheduled` follows for each. */
export interface Resumed {
  steps: number[];
  reason: string;
  atMs: bigint;
}
export const Resumed: $MessageType<Resumed, "stead.workflow.v1.Resumed"> = /* @__PURE__ */ $message("stead.workflow.v1.Resumed", () => [
  [1, "steps", "uint32", "packed"],
  [2, "reason", "string"],
  [3, "atMs", "uint64"],
]);

/** An operator has given up a compensation that kept failing. It gets no `StepCompleted`. */
export interface Skipped {
  /** As in the `StepScheduled` of the compensation. */
  step: number;
  name: string;
  reason: string;
  atMs: bigint;
}
export const Skipped: $MessageType<Skipped, "stead.workflow.v1.Skipped"> = /* @__PURE__ */ $message("stead.workflow.v1.Skipped", () => [
  [1, "step", "uint32"],
  [2, "name", "string"],
  [3, "reason", "string"],
  [4, "atMs", "uint64"],
]);

/** The code has ended, and asks for a new run. A timer begins that at once; until then the workflow is running. */
export interface Continuing {
  dropped: Dropped[];
}
export const Continuing: $MessageType<Continuing, "stead.workflow.v1.Continuing"> = /* @__PURE__ */ $message("stead.workflow.v1.Continuing", () => [
  [1, "dropped", Dropped, "repeated"],
]);

/**
 * The first event of a new run. A replay can begin here. `SignalsCarried` and `Started` follow in the same command.
 * Steps are numbered from 0 again.
 */
export interface Continued {
  /** From 1. */
  run: number;
}
export const Continued: $MessageType<Continued, "stead.workflow.v1.Continued"> = /* @__PURE__ */ $message("stead.workflow.v1.Continued", () => [
  [1, "run", "uint32"],
]);

/**
 * Signals that the run before has not read, oldest first. If one command cannot store them all, the oldest come before
 * `Continued`, and a replay begins with those.
 */
export interface SignalsCarried {
  signals: Signal[];
}
export const SignalsCarried: $MessageType<SignalsCarried, "stead.workflow.v1.SignalsCarried"> = /* @__PURE__ */ $message("stead.workflow.v1.SignalsCarried", () => [
  [1, "signals", Signal, "repeated"],
]);

export interface Signal {
  /** The name of the method. */
  name: string;
  payload: globalThis.Uint8Array;
}
export const Signal: $MessageType<Signal, "stead.workflow.v1.Signal"> = /* @__PURE__ */ $message("stead.workflow.v1.Signal", () => [
  [1, "name", "string"],
  [2, "payload", "bytes"],
]);

/** The code returned an error, and something has to be undone. */
export interface Compensating {
  code: number;
  message: string;
}
export const Compensating: $MessageType<Compensating, "stead.workflow.v1.Compensating"> = /* @__PURE__ */ $message("stead.workflow.v1.Compensating", () => [
  [1, "code", "uint32"],
  [2, "message", "string"],
]);

/** The workflow has ended. The last event. */
export interface Completed {
  /** 0 is success. */
  code: number;
  message: string;
  result?: Any | undefined;
  atMs: bigint;
  dropped: Dropped[];
}
export const Completed: $MessageType<Completed, "stead.workflow.v1.Completed"> = /* @__PURE__ */ $message("stead.workflow.v1.Completed", () => [
  [1, "code", "uint32"],
  [2, "message", "string"],
  [3, "result", Any],
  [4, "atMs", "uint64"],
  [5, "dropped", Dropped, "repeated"],
]);

export enum State {
  STATE_UNSPECIFIED = 0,
  /** Waits for a step, a signal or a time. */
  RUNNING = 1,
  /** Has failed; its steps are being undone. */
  COMPENSATING = 2,
  /** Has a result. */
  COMPLETED = 3,
  /** Has failed; every step with a compensation is undone, unless it was committed or `dropped` names it. */
  FAILED = 4,
  /** A step has used up its attempts after the point of no return, and waits for an operator. */
  PAUSED = 5,
}

export enum DroppedKind {
  DROPPED_KIND_UNSPECIFIED = 0,
  /** A signal was accepted, and the code never read it. */
  UNREAD_SIGNAL = 1,
  /** The code stopped waiting for a step, and never got its result. */
  ABANDONED_STEP = 2,
  /** The code stopped waiting for a signal or a "sleep": that lost a race, or its branch was ended. */
  ABANDONED_WAIT = 3,
  /** An operator skipped the compensation of a step. */
  SKIPPED_COMPENSATION = 4,
}

/** What the host makes of a failed attempt. */
export enum Verdict {
  /** From older hosts: `code` and `rejected` decide. */
  VERDICT_UNSPECIFIED = 0,
  FINAL = 1,
  RETRYABLE = 2,
}

// The end of what is generated.

/** What `Cancelled` and `Terminated` have in common. */
export interface Ended {
  message: string;
  atMs: bigint;
}

export const HISTORY = [
  Started, StepScheduled, StepFailed, StepReplyPart, StepCompleted, TimerSet, TimerFired, Signalled, Cancelled, Terminated,
  Compensating, Completed, Committed, Retried, Resumed, Skipped, Continuing, Continued, SignalsCarried,
] as const;

/** An event of a workflow. */
export type HistoryEvent = Events<(typeof HISTORY)[number]>;
