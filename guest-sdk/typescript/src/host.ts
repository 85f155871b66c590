// The host's functions for the running call: the imports of the contract, or a test's stand-in for them.

import type { Answer, Effect, HttpAnswer, HttpRequest, Place, RegisterClock, Tally, Target } from "./contract.js";
import { type Code, Rejection } from "./rejection.js";

export interface Host {
  /** The next message of a streamed request; null at its end. */
  receive(): Uint8Array | null;
  send(response: { answer: Answer; effects: readonly Effect[] }): void;
  call(target: Target): Uint8Array | Promise<Uint8Array>;
  sleep(milliseconds: bigint): void;
  sendRequest(request: HttpRequest): HttpAnswer | Promise<HttpAnswer>;
  readSecret(name: string): string;
  addHeader(name: string, value: string): void;
  addTrailer(name: string, value: string): void;
  readonly data: HostData;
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

export function host(): Host {
  if (!current) throw new Error("there is no host: use a scenario of @stead/sdk/testing");
  return current;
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
