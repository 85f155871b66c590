// What an action waits for, and the promise that its code gets for it.

import type { Finished, RejectionRecord } from "../contract.js";
import { type Host, payloadOf } from "../host.js";
import { Code, fromRecord, Rejection } from "../rejection.js";

/**
 * Whether a task that still runs when the handler has ended holds the response back, unless it has lost a race: always, only if the
 * handler has succeeded and some code waits for the task, or never.
 */
export type Holds = "always" | "if-wanted" | "never";

/** As a method, so that every task is a `Task<unknown>`. */
type Settle<T> = { settle(value: T): void }["settle"];

/** The parts of a `Call` that name it and read its reply. */
interface Called {
  readonly service: string;
  readonly method: string;
  readonly response: { decode(reply: Uint8Array): object };
}

const TASK = Symbol("task");
/** A pending promise is referred to by its task and by the two functions that settle it, and while it is counted by the argument. */
const OWN_REFERENCES = 4;

export class Task<T = unknown> {
  /** The host's number; 0 until the task has begun. */
  number = 0;
  isAwaited: boolean;
  /** It lost a race, a timeout passed while it ran, or it was started by the code after such a task. */
  overtaken: "by-race" | "otherwise" | undefined;
  /** Its promise, or the one of its `then`, was itself in a race that is decided. */
  hasRaced: boolean | undefined;
  /** What the last `then` of its promise has returned. */
  declare derived?: Promise<unknown>;
  /** The result of the last `catch` of its promise. The code has that in place of the promise. */
  caught: Promise<unknown> | undefined;
  /** These begin when this one has ended. */
  followers: (() => void)[] | undefined;
  /** Makes the result from the value that the host gives. */
  read: ((value: never) => T) | undefined;
  readonly promise: Promise<T>;
  private resolve!: Settle<T>;
  reject!: (reason: unknown) => void;

  /** `subject` is a call, or the name of a request. A watched task counts as awaited only once code waits for its promise. */
  constructor(
    readonly holds: Holds,
    private readonly subject?: Called | string,
    isWatched?: boolean,
  ) {
    this.isAwaited = !isWatched;
    this.promise = new (isWatched ? Watched : Promise)<T>((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    if (isWatched) (this.promise as Watched<T>)[TASK] = this;
  }

  /** Names a call or a request for the log. */
  get what(): string | undefined {
    const { subject } = this;
    return typeof subject === "object" ? `the call of ${subject.service}/${subject.method}` : subject;
  }

  settle(finished: Finished): void {
    // A cycle would keep the result until the next collection of garbage.
    (this.promise as Watched<T>)[TASK] &&= undefined;
    if (this.caught) this.caught = undefined;
    try {
      if ("error" in finished) this.reject(failureOf(finished.error));
      else if (typeof this.subject === "object") this.resolve(replyOf(this.subject, finished.value as Uint8Array) as T);
      else this.resolve(this.read ? this.read(finished.value as never) : (finished.value as T));
    } catch (error) {
      this.reject(error);
    }
  }

  /** Nothing can ever wait for it: the code has let go of its promise. */
  isDropped(host: Host): boolean {
    return !this.isAwaited && host.references?.(this.caught ?? this.promise) === OWN_REFERENCES;
  }
}

function replyOf(call: Called, reply: Uint8Array): object {
  try {
    return call.response.decode(reply);
  } catch (error) {
    throw new Rejection(Code.Internal, `the reply of ${call.service}/${call.method} cannot be read: ${(error as Error).message}`);
  }
}

/** A promise that tells its task when code waits for it. */
class Watched<T> extends Promise<T> {
  declare [TASK]: Task | undefined;

  // `await`, `then` and `Promise.all` all read this property. With `Promise` as its value, they need no further promise around this one.
  static {
    Object.defineProperty(this.prototype, "constructor", {
      get(this: Watched<unknown>) {
        const task = this[TASK];
        if (task) task.isAwaited = true;
        return Promise;
      },
    });
  }

  override then<A = T, B = never>(fulfilled?: ((value: T) => A | PromiseLike<A>) | null, rejected?: ((reason: unknown) => B | PromiseLike<B>) | null): Promise<A | B> {
    const derived = super.then(fulfilled, rejected);
    const task = this[TASK];
    if (task) task.derived = derived;
    return derived;
  }

  /** `ctx.call(..).catch(log)` does not wait for the call. */
  override catch<B = never>(rejected?: ((reason: unknown) => B | PromiseLike<B>) | null): Promise<T | B> {
    const task = this[TASK];
    if (!task) return super.then(undefined, rejected);
    const { isAwaited } = task;
    const caught = Object.setPrototypeOf(super.then(undefined, rejected), Watched.prototype) as Watched<T | B>;
    caught[TASK] = task;
    task.isAwaited = isAwaited;
    task.caught = caught;
    return caught;
  }
}

/** What the code gets for an error of the contract, thrown or in a finished task. */
export function failureOf(error: unknown): unknown {
  const record = (error instanceof Error ? payloadOf(error) : error) as Partial<RejectionRecord & { tag: string }> | undefined;
  if (record?.tag === "cancelled") return new Rejection(Code.Cancelled, "the caller went away");
  if (record?.tag === "deadline-exceeded") return new Rejection(Code.DeadlineExceeded, "the caller's deadline has passed");
  return Array.isArray(record?.details) ? fromRecord(record as RejectionRecord) : error;
}
