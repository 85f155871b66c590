// Events and their targets. There is no tree, so an event has one target.

import { dictionary, expose, isObject, required, wrongType } from "./idl.js";
import { type Callback, type Listener, LISTENERS, listenersOf } from "./listeners.js";
import { reportError } from "./report.js";

const PHASES = { NONE: 0, CAPTURING_PHASE: 1, AT_TARGET: 2, BUBBLING_PHASE: 3 };

interface State {
  type: string;
  bubbles: boolean;
  cancelable: boolean;
  readonly composed: boolean;
  readonly timeStamp: number;
  target: EventTarget | null;
  /** Only during the dispatch. */
  currentTarget: EventTarget | null;
  isTrusted: boolean;
  isCancelled: boolean;
  isPassive: boolean;
  isStopped: boolean;
  isStoppedAtOnce: boolean;
}

let stateOf: (event: unknown) => State;

export class Event {
  readonly #state: State;

  static {
    stateOf = (event) => {
      if (!isObject(event) || !(#state in event)) throw wrongType("dispatchEvent takes an Event");
      return event.#state;
    };
  }

  constructor(type: string, init: EventInit | undefined = undefined) {
    required(arguments.length, 1, "Event");
    const name = `${type}`;
    const { bubbles, cancelable, composed } = dictionary(init, "the options of an Event");
    this.#state = {
      type: name,
      bubbles: Boolean(bubbles),
      cancelable: Boolean(cancelable),
      composed: Boolean(composed),
      timeStamp: performance.now(),
      target: null,
      currentTarget: null,
      isTrusted: false,
      isCancelled: false,
      isPassive: false,
      isStopped: false,
      isStoppedAtOnce: false,
    };
  }

  get type(): string {
    return this.#state.type;
  }

  get bubbles(): boolean {
    return this.#state.bubbles;
  }

  get cancelable(): boolean {
    return this.#state.cancelable;
  }

  get composed(): boolean {
    return this.#state.composed;
  }

  get timeStamp(): number {
    return this.#state.timeStamp;
  }

  get isTrusted(): boolean {
    return this.#state.isTrusted;
  }

  get target(): EventTarget | null {
    return this.#state.target;
  }

  get srcElement(): EventTarget | null {
    return this.#state.target;
  }

  get currentTarget(): EventTarget | null {
    return this.#state.currentTarget;
  }

  get eventPhase(): number {
    return this.#state.currentTarget ? PHASES.AT_TARGET : PHASES.NONE;
  }

  get defaultPrevented(): boolean {
    return this.#state.isCancelled;
  }

  get returnValue(): boolean {
    return !this.#state.isCancelled;
  }

  set returnValue(value: boolean) {
    if (!value) this.preventDefault();
  }

  get cancelBubble(): boolean {
    return this.#state.isStopped;
  }

  set cancelBubble(value: boolean) {
    if (value) this.#state.isStopped = true;
  }

  composedPath(): EventTarget[] {
    return this.#state.currentTarget ? [this.#state.currentTarget] : [];
  }

  preventDefault(): void {
    if (this.#state.cancelable && !this.#state.isPassive) this.#state.isCancelled = true;
  }

  stopPropagation(): void {
    this.#state.isStopped = true;
  }

  stopImmediatePropagation(): void {
    this.#state.isStopped = this.#state.isStoppedAtOnce = true;
  }

  initEvent(type: string, bubbles = false, cancelable = false): void {
    required(arguments.length, 1, "initEvent");
    if (this.#state.currentTarget) return;
    const fresh = { target: null, isTrusted: false, isCancelled: false, isStopped: false, isStoppedAtOnce: false };
    Object.assign(this.#state, fresh, { type: `${type}`, bubbles: Boolean(bubbles), cancelable: Boolean(cancelable) });
  }
}
expose(Event, "Event");
for (const [name, value] of Object.entries(PHASES)) {
  for (const owner of [Event, Event.prototype]) Object.defineProperty(owner, name, { value, enumerable: true });
}

type Options = boolean | { capture?: boolean; once?: boolean; passive?: boolean; signal?: EventTarget & { aborted: boolean } };

function find(listeners: Set<Listener>, type: string, callback: unknown, capture: boolean): Listener | undefined {
  for (const listener of listeners) if (listener.callback === callback && listener.type === type && listener.capture === capture) return listener;
  return undefined;
}

function remove(listeners: Set<Listener>, listener: Listener | undefined): void {
  if (listener && listeners.delete(listener)) listener.release?.();
}

export class EventTarget {
  constructor() {
    LISTENERS.set(this, new Set());
  }

  addEventListener(type: string, callback: Callback | null, options: Options | undefined = undefined): void {
    required(arguments.length, 2, "addEventListener");
    const listeners = listenersOf(this);
    const { capture, once, passive, signal } = isObject(options) ? options : ({ capture: options } as Exclude<Options, boolean>);
    if (signal !== undefined && !(isObject(signal) && "aborted" in signal)) throw wrongType("the signal of addEventListener must be an AbortSignal");
    if (callback === null || callback === undefined) return;
    if (!isObject(callback)) throw wrongType("a listener must be a function, or an object with handleEvent");
    const listener: Listener = { type: `${type}`, callback, capture: Boolean(capture), once: Boolean(once), passive: Boolean(passive) };
    if (signal?.aborted || find(listeners, listener.type, callback, listener.capture)) return;
    listeners.add(listener);
    if (!signal) return;
    const aborted = () => signal.aborted && remove(listeners, listener);
    signal.addEventListener("abort", aborted, true);
    listener.release = () => signal.removeEventListener("abort", aborted, true);
  }

  removeEventListener(type: string, callback: Callback | null, options: Options | undefined = undefined): void {
    required(arguments.length, 2, "removeEventListener");
    const listeners = listenersOf(this);
    remove(listeners, find(listeners, `${type}`, callback, Boolean(isObject(options) ? options.capture : options)));
  }

  dispatchEvent(event: Event): boolean {
    return dispatch(this, event, false);
  }
}
expose(EventTarget, "EventTarget");

/** False if a listener has cancelled the event. */
export function dispatch(target: object, event: Event, isTrusted = true): boolean {
  const listeners = listenersOf(target);
  const state = stateOf(event);
  if (state.currentTarget) throw new DOMException(`The event "${state.type}" is already being dispatched`, "InvalidStateError");
  state.isTrusted = isTrusted;
  state.target = state.currentTarget = target as EventTarget;
  for (const capture of [true, false]) {
    for (const listener of state.isStopped ? [] : [...listeners]) {
      if (listener.type !== state.type || listener.capture !== capture || !listeners.has(listener) || state.isStoppedAtOnce) continue;
      if (listener.once) remove(listeners, listener);
      state.isPassive = listener.passive;
      const { callback } = listener;
      try {
        if (typeof callback === "function") callback.call(target, event);
        else callback.handleEvent(event);
      } catch (error) {
        reportError(error);
      }
    }
  }
  state.currentTarget = null;
  state.isPassive = state.isStopped = state.isStoppedAtOnce = false;
  return !state.isCancelled;
}

type Handler = (...values: unknown[]) => unknown;

/** Defines a property like `onabort`. `run` calls its function. */
export function defineHandler(owner: object, type: string, run = (handler: Handler, event: Event): unknown => handler.call(event.currentTarget, event)): void {
  const handlers = new WeakMap<object, Handler>();
  const listener = (event: Event) => run(handlers.get(event.currentTarget!)!, event) === false && event.preventDefault();
  Object.defineProperty(owner, `on${type}`, {
    enumerable: true,
    configurable: true,
    get(this: EventTarget) {
      return handlers.get(this) ?? null;
    },
    set(this: EventTarget, handler: unknown) {
      if (typeof handler === "function") {
        handlers.set(this, handler as Handler);
        this.addEventListener(type, listener);
      } else if (handlers.delete(this)) this.removeEventListener(type, listener);
    },
  });
}
