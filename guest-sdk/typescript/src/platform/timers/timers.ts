// The timers of Node.js, on the event loop of the running action. They end with its call.

import { hasHost } from "../../host.js";
import { type Loop, loop } from "../../loop.js";
import { inContext } from "../../loop/async-context.js";
import type { Alarm } from "../../loop/timers.js";

type Callback = (...values: never[]) => unknown;

const DELAY_MS_MAX = 2 ** 31 - 1;
const DISPOSE: symbol = Reflect.get(Symbol, "dispose") ?? Symbol.for("nodejs.dispose");

let lastId = 0;
let hasWarned = false;
/** The timeouts whose numbers the code knows. */
const numbered = new WeakMap<Loop, Map<string, Timeout>>();
let lastNumbered: Loop | undefined;

/** Undefined while the module is loaded, so that a package that cleans up now and then can be imported. */
function loopFor(name: string, callback: unknown): Loop | undefined {
  if (typeof callback !== "function") {
    throw Object.assign(new TypeError(`The "callback" argument of ${name} must be of type function`), { code: "ERR_INVALID_ARG_TYPE" });
  }
  if (hasHost()) return loop(name);
  if (!hasWarned) console.error(`warning: ${name} is called while the module is loaded; such a timer never fires, only those of a running action do`);
  hasWarned = true;
  return undefined;
}

/** No timer holds a response back. One that is left without `unref` has its instance discarded. */
abstract class Handle {
  #hasRef = true;

  ref(): this {
    this.#hasRef = true;
    return this;
  }

  unref(): this {
    this.#hasRef = false;
    return this;
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  abstract close(): this;
}

Reflect.set(Handle.prototype, DISPOSE, function (this: Handle): void {
  this.close();
});

export class Timeout extends Handle {
  readonly #id = ++lastId;
  readonly #delay: number;
  readonly #alarm: Alarm;
  readonly #name: string;
  #loop: Loop | undefined;
  #isCleared = false;

  constructor(callback: Callback, delay: unknown, values: unknown[], repeats: boolean) {
    super();
    this.#loop = loopFor((this.#name = repeats ? "setInterval" : "setTimeout"), callback);
    const wanted = (delay as number) * 1;
    this.#delay = wanted >= 1 && wanted <= DELAY_MS_MAX ? Math.trunc(wanted) : 1;
    const isShort = !repeats && this.#delay === 1;
    const ring = (): void => {
      if (repeats) this.#arm();
      else numbered.get(this.#loop!)?.delete(String(this.#id));
      // It may be a timeout for what is running.
      if (!repeats && !isShort) this.#loop!.overtake("otherwise");
      Reflect.apply(callback, this, values);
    };
    this.#alarm = { due: 0, ring: inContext(ring), isShort, hasWork: !repeats, isNeeded: () => this.hasRef() };
    this.#arm();
  }

  /** Begins the delay again, also after the timer has fired, and in a later call. */
  refresh(): this {
    if (this.#isCleared) return this;
    this.#loop?.alarms.remove(this.#alarm);
    this.#loop = loopFor(this.#name, this.#alarm.ring);
    this.#arm();
    return this;
  }

  close(): this {
    this.#isCleared = true;
    if (!this.#loop) return this;
    this.#loop.alarms.remove(this.#alarm);
    numbered.get(this.#loop)?.delete(String(this.#id));
    return this;
  }

  [Symbol.toPrimitive](): number {
    if (this.#loop?.isOpen) {
      if (!numbered.has(this.#loop)) numbered.set(this.#loop, new Map());
      numbered.get((lastNumbered = this.#loop))!.set(String(this.#id), this);
    }
    return this.#id;
  }

  #arm(): void {
    if (!this.#loop) return;
    this.#alarm.due = this.#loop.now() + this.#delay;
    this.#loop.alarms.add(this.#alarm);
  }
}

export class Immediate extends Handle {
  readonly #loop: Loop | undefined;
  readonly #run: () => void;

  constructor(callback: Callback, values: unknown[]) {
    super();
    this.#loop = loopFor("setImmediate", callback);
    this.#run = inContext(() => void Reflect.apply(callback, this, values));
    this.#loop?.immediates.add(this.#run);
  }

  close(): this {
    this.#loop?.immediates.delete(this.#run);
    return this;
  }
}

export function setTimeout(callback: Callback, delay?: number, ...values: unknown[]): Timeout {
  return new Timeout(callback, delay, values, false);
}

export function setInterval(callback: Callback, delay?: number, ...values: unknown[]): Timeout {
  return new Timeout(callback, delay, values, true);
}

export function setImmediate(callback: Callback, ...values: unknown[]): Immediate {
  return new Immediate(callback, values);
}

export function clearTimeout(timer?: unknown): void {
  if (timer instanceof Timeout) timer.close();
  else if (lastNumbered && (typeof timer === "number" || typeof timer === "string")) numbered.get(lastNumbered)!.get(String(timer))?.close();
}

export function clearInterval(timer?: unknown): void {
  clearTimeout(timer);
}

export function clearImmediate(immediate?: unknown): void {
  if (immediate instanceof Immediate) immediate.close();
}

const PROMISIFY = Symbol.for("nodejs.util.promisify.custom");
Reflect.set(setTimeout, PROMISIFY, (delay?: number, value?: unknown) => new Promise((resolve) => setTimeout(resolve, delay, value)));
Reflect.set(setImmediate, PROMISIFY, (value?: unknown) => new Promise((resolve) => setImmediate(resolve, value)));
