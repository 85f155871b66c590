// `EventEmitter`. It is a function, and its fields have Node's names, because packages call it on their own objects and read them.

import { coded, outOfRange, requireFunction } from "./errors.js";

export type Name = string | symbol;
export type Listener = ((...values: unknown[]) => unknown) & { listener?: Listener };

interface Fields {
  _events?: Record<Name, Listener | Listener[] | undefined>;
  _eventsCount: number;
  _maxListeners: number | undefined;
  [CAPTURES]?: boolean;
  [captureRejectionSymbol]?(error: unknown, name: Name, ...values: unknown[]): void;
}

export type Emitter = Fields & typeof METHODS;

export const errorMonitor = /* @__PURE__ */ Symbol("events.errorMonitor");
export const captureRejectionSymbol = /* @__PURE__ */ Symbol.for("nodejs.rejection");
const CAPTURES = /* @__PURE__ */ Symbol("kCapture");

function listOf({ _events }: Fields, name: Name): Listener[] {
  const found = _events?.[name];
  return typeof found === "function" ? [found] : (found?.slice() ?? []);
}

function store(emitter: Fields, name: Name, list: Listener[]): void {
  const events = (emitter._events ??= Object.create(null));
  emitter._eventsCount = (emitter._eventsCount || 0) + Number(list.length > 0) - Number(events[name] !== undefined);
  if (list.length === 0) delete events[name];
  else events[name] = list.length === 1 ? list[0] : list;
}

function add(emitter: Emitter, name: Name, listener: Listener, how: "push" | "unshift"): Emitter {
  requireFunction(listener, "listener");
  if (emitter._events?.["newListener"]) emitter.emit("newListener", name, listener.listener ?? listener);
  const list = listOf(emitter, name);
  list[how](listener);
  store(emitter, name, list);
  return emitter;
}

function onlyOnce(emitter: Emitter, name: Name, listener: Listener): Listener {
  requireFunction(listener, "listener");
  let hasRun = false;
  const wrapper: Listener = (...values) => {
    if (hasRun) return undefined;
    hasRun = true;
    emitter.removeListener(name, wrapper);
    return listener.apply(emitter, values);
  };
  return Object.assign(wrapper, { listener });
}

function reportRejection(emitter: Emitter, error: unknown, name: Name, values: unknown[]): void {
  if (emitter[captureRejectionSymbol]) return emitter[captureRejectionSymbol](error, name, ...values);
  // A listener of errors that rejects must not be called with its own error.
  emitter[CAPTURES] = false;
  try {
    emitter.emit("error", error);
  } finally {
    emitter[CAPTURES] = true;
  }
}

const METHODS = {
  emit(this: Fields, name: Name, ...values: unknown[]): boolean {
    const list = listOf(this, name);
    if (name === "error" && this._events?.[errorMonitor]) (this as Emitter).emit(errorMonitor, ...values);
    if (name === "error" && list.length === 0) {
      const [context] = values;
      if (context instanceof Error) throw context;
      const shown = typeof context === "string" ? `'${context}'` : typeof context === "object" ? JSON.stringify(context) : String(context);
      throw Object.assign(coded(Error, "ERR_UNHANDLED_ERROR", `Unhandled error. (${shown})`), { context });
    }
    for (const listener of list) {
      const result = listener.apply(this, values) as Partial<Promise<unknown>> | undefined;
      if (this[CAPTURES]) result?.then?.(undefined, (error) => reportRejection(this as Emitter, error, name, values));
    }
    return list.length > 0;
  },
  on(this: Fields, name: Name, listener: Listener): Fields {
    return add(this as Emitter, name, listener, "push");
  },
  prependListener(this: Fields, name: Name, listener: Listener): Fields {
    return add(this as Emitter, name, listener, "unshift");
  },
  once(this: Fields, name: Name, listener: Listener): Fields {
    (this as Emitter).on(name, onlyOnce(this as Emitter, name, listener));
    return this;
  },
  prependOnceListener(this: Fields, name: Name, listener: Listener): Fields {
    (this as Emitter).prependListener(name, onlyOnce(this as Emitter, name, listener));
    return this;
  },
  removeListener(this: Fields, name: Name, listener: Listener): Fields {
    requireFunction(listener, "listener");
    const list = listOf(this, name);
    const at = list.findLastIndex((known) => known === listener || known.listener === listener);
    if (at < 0) return this;
    store(this, name, list.toSpliced(at, 1));
    if (this._events!["removeListener"]) (this as Emitter).emit("removeListener", name, listener.listener ?? listener);
    return this;
  },
  removeAllListeners(this: Fields, ...given: [Name?]): Fields {
    const all = Reflect.ownKeys(this._events ?? {});
    const names = given.length > 0 ? [given[0]!] : [...all.filter((name) => name !== "removeListener"), "removeListener"];
    for (const name of names) {
      if (!this._events?.["removeListener"]) store(this, name, []);
      for (const listener of listOf(this, name).reverse()) (this as Emitter).removeListener(name, listener);
    }
    return this;
  },
  listeners(this: Fields, name: Name): Listener[] {
    return listOf(this, name).map((known) => known.listener ?? known);
  },
  rawListeners(this: Fields, name: Name): Listener[] {
    return listOf(this, name);
  },
  listenerCount(this: Fields, name: Name, listener?: Listener): number {
    return listOf(this, name).filter((known) => !listener || known === listener || known.listener === listener).length;
  },
  eventNames(this: Fields): Name[] {
    return Reflect.ownKeys(this._events ?? {}).filter((name) => this._events![name] !== undefined);
  },
  setMaxListeners(this: Fields, count: number): Fields {
    if (!(count >= 0)) throw outOfRange("n", ">= 0", count);
    this._maxListeners = count;
    return this;
  },
  getMaxListeners(this: Fields): number {
    return this._maxListeners ?? EventEmitter.defaultMaxListeners;
  },
};

export interface EmitterClass {
  new (options?: { captureRejections?: boolean }): Emitter;
  defaultMaxListeners: number;
  captureRejections: boolean;
}

function constructorOf(): EmitterClass {
  const make = function (this: Fields, options?: { captureRejections?: boolean }): void {
    if (this._events === undefined || this._events === Object.getPrototypeOf(this)._events) Object.assign(this, { _events: Object.create(null), _eventsCount: 0 });
    this._maxListeners ||= undefined;
    this[CAPTURES] = Boolean(options?.captureRejections || EventEmitter.captureRejections);
  };
  Object.assign(make.prototype, METHODS, { addListener: METHODS.on, off: METHODS.removeListener });
  Object.defineProperty(make, "name", { value: "EventEmitter" });
  return Object.assign(make, { defaultMaxListeners: 10, captureRejections: false }) as never;
}

export const EventEmitter: EmitterClass = /* @__PURE__ */ constructorOf();
