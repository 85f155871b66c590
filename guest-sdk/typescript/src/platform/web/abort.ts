import { defineHandler, dispatch, Event, EventTarget } from "./event.js";
import { callbacksOf } from "./listeners.js";
import { coded, expose, INSPECT, INTERNAL, internal, sequence, wrongType } from "./idl.js";

let abort: (signal: AbortSignal, reason: unknown) => void;

export class AbortSignal extends EventTarget {
  /** Undefined until it is aborted. */
  #reason: unknown;
  /** Of a signal made by `any`: the signals that it follows, none of which is made by `any`. */
  #sources: Set<AbortSignal> | undefined;
  /** A signal that lives long must not keep all that ever followed it. It keeps those that have listeners. */
  #followers: WeakRef<AbortSignal>[] = [];
  #kept: Set<AbortSignal> | undefined;
  #sweepAt = 16;

  static {
    abort = (signal, reason = new DOMException("This operation was aborted", "AbortError")) => {
      if (signal.#reason !== undefined) return;
      const all = [signal, ...signal.#followers.flatMap((follower) => follower.deref() ?? [])].filter((one) => one.#reason === undefined);
      signal.#followers = [];
      for (const one of all) {
        one.#reason = reason;
        for (const source of one.#sources ?? []) source.#kept?.delete(one);
      }
      for (const one of all) dispatch(one, new Event("abort"));
    };
  }

  constructor(key: unknown = undefined) {
    internal(key);
    super();
  }

  static abort(reason: unknown = undefined): AbortSignal {
    const signal = new AbortSignal(INTERNAL);
    abort(signal, reason);
    return signal;
  }

  static timeout(milliseconds: number): AbortSignal {
    if (typeof milliseconds !== "number") throw wrongType("AbortSignal.timeout takes a number of milliseconds");
    if (!Number.isInteger(milliseconds) || milliseconds < 0 || milliseconds > 0xffff_ffff) {
      throw coded(new RangeError(`AbortSignal.timeout takes an integer from 0 to 4294967295, not ${milliseconds}`), "ERR_OUT_OF_RANGE");
    }
    const signal = new AbortSignal(INTERNAL);
    setTimeout(() => abort(signal, new DOMException("The operation was aborted due to timeout", "TimeoutError")), milliseconds).unref?.();
    return signal;
  }

  static any(signals: Iterable<AbortSignal>): AbortSignal {
    const given = sequence(signals, "the argument of AbortSignal.any");
    if (!given.every((one) => one instanceof AbortSignal)) throw wrongType("AbortSignal.any takes only AbortSignals");
    const first = given.find((one) => one.#reason !== undefined);
    if (first) return AbortSignal.abort(first.#reason);
    const signal = new AbortSignal(INTERNAL);
    signal.#sources = new Set(given.flatMap((one) => [...(one.#sources ?? [one])]));
    for (const source of signal.#sources) {
      if (source.#followers.push(new WeakRef(signal)) < source.#sweepAt) continue;
      source.#followers = source.#followers.filter((follower) => follower.deref()?.aborted === false);
      source.#sweepAt = 2 * source.#followers.length + 16;
    }
    return signal;
  }

  get aborted(): boolean {
    return this.#reason !== undefined;
  }

  get reason(): unknown {
    return this.#reason;
  }

  throwIfAborted(): void {
    if (this.#reason !== undefined) throw this.#reason;
  }

  override addEventListener(...values: Parameters<EventTarget["addEventListener"]>): void {
    super.addEventListener(...values);
    this.#keepWhileHeard();
  }

  override removeEventListener(...values: Parameters<EventTarget["removeEventListener"]>): void {
    super.removeEventListener(...values);
    this.#keepWhileHeard();
  }

  [INSPECT](): string {
    return `AbortSignal { aborted: ${this.aborted} }`;
  }

  #keepWhileHeard(): void {
    for (const source of this.#sources ?? []) {
      if (!this.aborted && callbacksOf(this, "abort").length > 0) (source.#kept ??= new Set()).add(this);
      else source.#kept?.delete(this);
    }
  }
}
expose(AbortSignal, "AbortSignal");
defineHandler(AbortSignal.prototype, "abort");

export class AbortController {
  readonly #signal = new AbortSignal(INTERNAL);

  get signal(): AbortSignal {
    return this.#signal;
  }

  abort(reason: unknown = undefined): void {
    abort(this.#signal, reason);
  }
}
expose(AbortController, "AbortController");
