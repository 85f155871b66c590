// The crate in `engine/`, as JavaScript sees it.

import type { Sources } from "../ambient.js";
import type { Command, Conclusion, Description, Finished, Message, Outcome, RejectionRecord, StateChange } from "../contract.js";
import type { Host } from "../host.js";
import type { Entity } from "../instance/entity.js";
import type { Context, Linked } from "../platform/wasm/linked.js";
import type * as codec from "../protobuf/codec.js";
import type { Positions } from "./stack.js";

type Codec = Omit<typeof codec, "messageTypes">;

export interface Engine extends Codec {
  readonly host: Omit<Host, "now">;
  print(text: string): void;
  printError(text: string): void;
  /** As `indexOf` of a string. */
  indexOfBytes(bytes: Uint8Array, wanted: Uint8Array, from: number): number;
  /** Reads the format application/x-www-form-urlencoded. */
  parseForm(text: string): [name: string, value: string][];
  /** The build puts a library into the component if its name is in the bundle. */
  library(name: `stead:library/${string}`, values: readonly (string | Uint8Array)[]): Uint8Array<ArrayBuffer>;
  /** Calls a function of an imported .wasm file: see `engine/src/wasm.rs`. */
  callWasm(context: Context, entry: number, slot: number, signature: string, values: readonly unknown[]): unknown;
  /** Lets a buffer grow by so much without a move, if it can. */
  makeRoom(buffer: ArrayBuffer, bytes: number): void;
  /** Follows from the seed of the running command, or else from one of the host. */
  random(): number;
  useAmbient(sources: Sources | undefined): void;
  /** Has the clock show the time of this one among the events that a view has received. */
  beginEvent(index: number): void;
  /** What random bytes follow from now: the host's secret, what others can know, the `Sources` in use, or at the build nothing. */
  entropy(): "secret" | "public" | "sources" | "none";
  /** Only for the first two. */
  randomBytes(count: number): Uint8Array<ArrayBuffer>;
  /** With names like `#count`. A class with private methods adds one of another form. */
  privateFields(object: object): [string, unknown][];
  /** Tells one call of the host from the next. */
  callNumber(): number;
  /** Runs the jobs of promises until none is left. */
  runJobs(): void;
  /** Sets the object that new jobs and reactions of promises keep, and returns the previous one. */
  enterAsyncContext<C extends object>(context: C | undefined): C | undefined;
  /** The next task of the action that ends; null if the timeout passes first. */
  wait(timeoutMs: number | null): Finished | null;
  /** Takes the promises that were rejected and have no handler, each with its reason. */
  takeUnhandled(): [Promise<unknown>, unknown][];
  exports: Exports;
}

/** The engine calls these. A `Command` can be read only until the call returns. */
export interface Exports {
  describe(): Description;
  create(service: string, id: string): Entity;
  action(service: string, command: Command): Conclusion;
  view(service: string, id: string, row: Message | null, events: Message[]): StateChange;
  replicated(service: string, id: string, command: Command): Outcome;
  /** A strict host asks for this before the first call. */
  watchSlips(): void;
  /** Null if the error is a crash. */
  rejection(error: unknown): RejectionRecord | null;
  /** Prints the error of a crash. */
  report(error: unknown): void;
  /** A call has left jobs of promises. `thrown` has its error, if there is one. Throws if the call must crash. */
  late(command: Command, entity: Entity | undefined, thrown: [unknown?]): void;
  /** A call has ended, and left a rejected promise without a handler. */
  unhandled(reason: unknown): void;
}

export interface Built {
  descriptors: Uint8Array;
  positions: Positions;
  /** The interfaces that `build/bundle.ts` has not seen the code use. The host refuses their calls, or comes too late. */
  unused: readonly string[];
  /** The JSON of `build/literals.ts`. */
  literals: string;
  /** The imported .wasm files, by their names. */
  wasm?: Record<string, Linked>;
  sdk: string;
}

// The parameters of the function that `build/main.ts` puts around the bundle.
declare const $engine: Engine;
declare const $built: Built;

export const engine = $engine;
export const built = $built;
