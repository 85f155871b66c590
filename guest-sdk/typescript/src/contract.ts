// The values of `wit/function.wit` in JavaScript: records with names in camelCase, variants as `{ tag, val }`.

export interface Message {
  typeName: string;
  data: Uint8Array;
}

export interface Entry {
  name: string;
  value: string;
}

export interface EntityType {
  service: string;
  kind: string;
  journalName: string;
  snapshotEvery: number;
  passivateAfterMs: number;
  settings: Entry[];
}

export interface Description {
  fileDescriptorSet: Uint8Array;
  entityTypes: EntityType[];
  sdk: string;
}

export interface Command {
  method: string;
  payload: Uint8Array;
  metadata: readonly Entry[];
  id: string;
  nowMs: bigint;
  seed: bigint;
  /** Of the SDK: the handler of an entity has returned, and callbacks of its promises may still run. */
  hasEnded?: boolean;
}

export interface Target {
  service: string;
  method: string;
  payload: Uint8Array;
  metadata: readonly Entry[];
}

export type Answer = { tag: "reply"; val: Uint8Array } | { tag: "forward"; val: Target } | { tag: "none" };

export interface HttpRequest {
  method: string;
  url: string;
  headers: readonly Entry[];
  body: Uint8Array;
  timeoutMs: number | null;
}

export interface HttpAnswer {
  status: number;
  headers: readonly Entry[];
  body: Uint8Array;
}

/** A task of the host that has ended: with a value, or with a `gone` or a rejection. */
export interface Finished {
  task: number;
  value?: unknown;
  error?: unknown;
}

export interface Effect {
  call: Target;
  synchronous: boolean;
}

export type StateChange = { tag: "none" } | { tag: "update"; val: Message } | { tag: "delete" };

export type Due = { tag: "after-ms"; val: bigint } | { tag: "at-ms"; val: bigint };

export interface Timer {
  due: Due;
  everyMs: bigint | null;
  method: string;
  payload: Uint8Array;
}

export interface TimerChange {
  name: string;
  timer: Timer | null;
}

export interface Outcome {
  answer: Answer;
  effects: readonly Effect[];
  events: readonly Message[];
  stateChange: StateChange;
  timers: readonly TimerChange[];
}

export interface RejectionRecord {
  code: number;
  message: string;
  details: Message[];
}

export interface Conclusion {
  answer: { tag: "ok"; val: Answer } | { tag: "err"; val: RejectionRecord };
  effects: readonly Effect[];
}

/** The name of a field of a replicated entity, and the keys that lead to a value in it. */
export type Place = readonly Uint8Array[];

export type RegisterClock = { tag: "time" | "reverse-time" } | { tag: "custom" | "custom-or-next"; val: bigint };

export interface Tally {
  votesFor: number;
  /** All nodes, voted or not. */
  voters: number;
  /** The vote of this node. */
  mine: boolean;
}

export const NONE = { tag: "none" } as const;
export const NO_BYTES = new Uint8Array();
