// `node:async_hooks`. The engine carries a frame through promises: see `engine/quickjs/async-context.c`.
//
// An instance serves one request after the other, and a queue or a cached callback may outlive its request. So the stores
// of an action's call end with that call. Those of a workflow stay, because a replay divides it into other calls.

import { engine } from "../../guest/engine.js";
import { hasHost, host } from "../../host.js";
import { carryWith } from "../../loop/async-context.js";
import { requireFunction } from "./errors.js";

type Callback = (...values: never[]) => unknown;

/** The stores of all storages at one place in the code. It is never changed. */
interface Frame {
  readonly stores: ReadonlyMap<symbol, unknown>;
  /** The call of an action that has made it. */
  readonly call: number | undefined;
}

const isInAction = (): boolean => hasHost() && host().loop !== undefined;

function presentFrame(): Frame | undefined {
  const frame = engine.enterAsyncContext<Frame>(undefined);
  if (frame?.call !== undefined && frame.call !== engine.callNumber()) return undefined;
  engine.enterAsyncContext(frame);
  return frame;
}

function frameWith(key: symbol, store: unknown): Frame {
  const stores = new Map(presentFrame()?.stores).set(key, store);
  return { stores, call: isInAction() ? engine.callNumber() : undefined };
}

function runIn(frame: Frame | undefined, callback: Callback, self: unknown, values: unknown[]): unknown {
  const outer = engine.enterAsyncContext(frame);
  try {
    return Reflect.apply(callback, self, values);
  } finally {
    engine.enterAsyncContext(outer);
  }
}

function bindTo<F extends Callback>(frame: Frame | undefined, callback: F, self?: unknown): F {
  requireFunction(callback, "fn");
  function bound(this: unknown, ...values: unknown[]): unknown {
    return runIn(frame, callback, self === undefined ? this : self, values);
  }
  // Routers tell the kinds of middleware by their lengths.
  return Object.defineProperty(bound, "length", { value: callback.length }) as Callback as F;
}

export class AsyncLocalStorage {
  #key = Symbol();
  readonly #defaultValue: unknown;
  readonly name: string;

  constructor(options: { defaultValue?: unknown; name?: string } = {}) {
    this.#defaultValue = options.defaultValue;
    this.name = options.name ?? "";
    carryWith({ bind: AsyncLocalStorage.bind, hasContext: () => presentFrame() !== undefined });
  }

  static bind<F extends Callback>(callback: F): F {
    return bindTo(presentFrame(), callback);
  }

  static snapshot(): (callback: Callback, ...values: unknown[]) => unknown {
    const frame = presentFrame();
    return (callback, ...values) => runIn(frame, callback, undefined, values);
  }

  getStore(): unknown {
    const stores = presentFrame()?.stores;
    return stores?.has(this.#key) ? stores.get(this.#key) : this.#defaultValue;
  }

  run(store: unknown, callback: Callback, ...values: unknown[]): unknown {
    return runIn(frameWith(this.#key, store), callback, undefined, values);
  }

  exit(callback: Callback, ...values: unknown[]): unknown {
    return this.run(undefined, callback, ...values);
  }

  enterWith(store: unknown): void {
    // Nothing would end the store, and entities share their instance.
    if (!isInAction()) throw new Error("only a running action can use AsyncLocalStorage.enterWith: use run");
    engine.enterAsyncContext(frameWith(this.#key, store));
  }

  disable(): void {
    this.#key = Symbol();
  }
}

/** Keeps the context in which it was made. As in workerd, resources have no ids. */
export class AsyncResource {
  readonly #frame = presentFrame();

  static bind<F extends Callback>(callback: F, _type?: string, self?: unknown): F {
    return bindTo(presentFrame(), callback, self);
  }

  bind<F extends Callback>(callback: F, self?: unknown): F {
    return bindTo(this.#frame, callback, self);
  }

  runInAsyncScope(callback: Callback, self?: unknown, ...values: unknown[]): unknown {
    return runIn(this.#frame, callback, self, values);
  }

  asyncId(): number {
    return 0;
  }

  triggerAsyncId(): number {
    return 0;
  }

  emitDestroy(): this {
    return this;
  }
}

export default { AsyncLocalStorage, AsyncResource };
