// `node:timers/promises`

import { aborted } from "./errors.js";

export interface Options {
  signal?: AbortSignal | undefined;
}

/** `start` returns what cancels the timer. */
function waiting<T>(start: (fire: () => void) => () => void, value: T, { signal }: Options = {}): Promise<T> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) throw aborted(signal);
    const abort = (): void => {
      cancel();
      reject(aborted(signal!));
    };
    const cancel = start(() => {
      signal?.removeEventListener("abort", abort);
      resolve(value);
    });
    signal?.addEventListener("abort", abort, { once: true });
  });
}

export function setTimeout<T>(ms?: number, value?: T, options?: Options): Promise<T | undefined> {
  return waiting((fire) => globalThis.clearTimeout.bind(undefined, globalThis.setTimeout(fire, ms)), value, options);
}

export function setImmediate<T>(value?: T, options?: Options): Promise<T | undefined> {
  return waiting((fire) => globalThis.clearImmediate.bind(undefined, globalThis.setImmediate(fire)), value, options);
}

export async function* setInterval<T>(ms?: number, value?: T, options?: Options): AsyncGenerator<T | undefined> {
  let due = 0;
  let wake = (): void => {};
  const timer = globalThis.setInterval(() => (due++, wake()), ms);
  try {
    for (; ; due--) {
      if (due === 0 || options?.signal?.aborted) await waiting((fire) => ((wake = fire), () => {}), undefined, options);
      yield value;
    }
  } finally {
    globalThis.clearInterval(timer);
  }
}

export const scheduler = { wait: (ms: number, options?: Options) => setTimeout(ms, undefined, options), yield: () => setImmediate() };

export default { setTimeout, setImmediate, setInterval, scheduler };
