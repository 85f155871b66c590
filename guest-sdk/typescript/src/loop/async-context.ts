// Lets timers and streams keep the context of `AsyncLocalStorage`. They do nothing for it until a storage exists.

type Callback = (...values: never[]) => unknown;

/** The engine's way to keep a context, or that of Node.js under test. */
export interface Carrier {
  bind<F extends Callback>(callback: F): F;
  hasContext(): boolean;
}

let carrier: Carrier | undefined;
const waiting: ((carrier: Carrier) => void)[] = [];

export function carryWith(given: Carrier): void {
  carrier = given;
  for (const prepare of waiting.splice(0)) prepare(given);
}

export function whenCarried(prepare: (carrier: Carrier) => void): void {
  if (carrier) prepare(carrier);
  else waiting.push(prepare);
}

/** The callback will run in the present context. */
export function inContext<F extends Callback>(callback: F): F {
  return carrier ? carrier.bind(callback) : callback;
}
