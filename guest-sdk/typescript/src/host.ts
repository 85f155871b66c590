// The host's functions for the running call: the imports of the contract, or a test's stand-in for them.

import type { HostConnections } from "./connections.js";
import type { Answer, Effect, HttpRequest, Place, RegisterClock, Tally, Target } from "./contract.js";
import type { Loop } from "./loop.js";
import { type Code, Rejection } from "./rejection.js";

/** Each `start` returns the number of a task. */
export interface Host {
  /** Only while an action runs. */
  loop?: Loop | undefined;
  /** The context of the action that runs, or that ran last. */
  context?: object;
  /** The clock of timers, in milliseconds. */
  now(): number;
  /** How many references an object has, this argument included. Node.js cannot tell. */
  references?(value: object): number;
  startReceive(): number;
  startSend(response: { answer: Answer; effects: readonly Effect[] }): number;
  startCall(target: Target): number;
  startSleep(milliseconds: bigint): number;
  startFetch(request: HttpRequest): number;
  startOpen(request: HttpRequest): number;
  startUpload(request: HttpRequest): number;
  startWrite(upload: number, piece: Uint8Array | null): number;
  startRead(body: number): number;
  closeBody(body: number): void;
  cancelTask(task: number): void;
  readSecret(name: string): string;
  secretNames(): string[];
  addTogether(target: Target): void;
  addHeader(name: string, value: string): void;
  addTrailer(name: string, value: string): void;
  readonly data: HostData;
  readonly connections: HostConnections;
}

/** The interface `data` of the contract. */
export interface HostData {
  counter(at: Place): bigint;
  counterAdd(at: Place, n: bigint): bigint;
  flag(at: Place): boolean;
  flagEnable(at: Place): void;
  register(at: Place): Uint8Array | null;
  registerSet(at: Place, value: Uint8Array, clock: RegisterClock): boolean;
  setSize(at: Place): bigint;
  setContains(at: Place, element: Uint8Array): boolean;
  setElements(at: Place, after: Uint8Array | null, max: number): Uint8Array[];
  setInsert(at: Place, element: Uint8Array): boolean;
  setAdd(at: Place, element: Uint8Array): boolean;
  setRemove(at: Place, element: Uint8Array): boolean;
  setClear(at: Place): void;
  mapSize(at: Place): bigint;
  mapContains(at: Place, key: Uint8Array): boolean;
  mapKeys(at: Place, after: Uint8Array | null, max: number): Uint8Array[];
  mapRemove(at: Place, key: Uint8Array): boolean;
  mapClear(at: Place): void;
  votes(at: Place): Tally;
  vote(at: Place, vote: boolean): void;
}

let current: Host | undefined;
let find: (() => Host | undefined) | undefined;

export function host(): Host {
  const found = current ?? find?.();
  if (!found) throw new Error("there is no host: use a scenario of @stead/sdk/testing");
  return found;
}

/** False while the module is loaded. */
export function hasHost(): boolean {
  return (current ?? find?.()) !== undefined;
}

/** In tests, several actions may run at once. */
export function findHostWith(how: typeof find): void {
  find = how;
}

/** Returns the previous one. */
export function useHost(next: Host | undefined): Host | undefined {
  const previous = current;
  current = next;
  return previous;
}

/** Runs a function of the host whose errors are sentences. */
export function orRejected<T>(code: Code, run: () => T): T {
  try {
    return run();
  } catch (error) {
    const fault = payloadOf(error);
    throw typeof fault === "string" ? new Rejection(code, fault) : error;
  }
}

/** The engine throws the errors of the contract as an Error with a payload. */
export function payloadOf(error: unknown): unknown {
  return error instanceof Error && "payload" in error ? error.payload : undefined;
}
