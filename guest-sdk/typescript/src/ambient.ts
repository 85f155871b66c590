// What the language's own clock and random numbers show while the SDK decides that, as it does for a workflow.

import { Random } from "./random.js";

/** Keeps these numbers apart from those of `ctx.random()` with the same seed. */
const STREAM = 0x6d61_7468_2e72_616en;

/** What is undefined stays as it is. */
export interface Sources {
  /** Milliseconds since 1970. */
  readonly nowMs?: number | undefined;
  random?(): number;
}

/** A time, and random numbers that follow from a seed. */
export class Ambient implements Sources {
  private readonly numbers: Random;

  constructor(
    public nowMs: number,
    seed: bigint,
  ) {
    this.numbers = new Random(new Random(seed ^ STREAM).next());
  }

  random(): number {
    return this.numbers.fraction();
  }
}

let current: Sources | undefined;
let install: (sources: Sources | undefined) => void = () => {};

/** Puts them behind `Date`, `performance` and `Math.random`. Returns the previous ones. */
export function useAmbient(next: Sources | undefined): Sources | undefined {
  const previous = current;
  install((current = next));
  return previous;
}

export function within<T>(sources: Sources | undefined, run: () => T): T {
  const previous = useAmbient(sources);
  try {
    return run();
  } finally {
    useAmbient(previous);
  }
}

/** Replaces only the clock, which `run` may set again. */
export function withClock<T>(nowMs: number, run: (clock: { nowMs: number }) => T): T {
  const random = current?.random?.bind(current);
  const sources = random ? { nowMs, random } : { nowMs };
  return within(sources, () => run(sources));
}

/** The engine and the test kit each say how the globals are made to follow. */
export function installAmbientWith(how: typeof install): void {
  install = how;
}

/** FNV-1a of 64 bits, over UTF-16. */
export function seedOf(...texts: string[]): bigint {
  let hash = 0xcbf2_9ce4_8422_2325n;
  const text = texts.join("\0");
  for (let at = 0; at < text.length; at++) hash = BigInt.asUintN(64, (hash ^ BigInt(text.charCodeAt(at))) * 0x100_0000_01b3n);
  return hash;
}
