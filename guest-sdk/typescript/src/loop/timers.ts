// The timers of one call of an action, in the order in which they are due.

const WAIT_MS_MAX = 2 ** 31;

export interface Alarm {
  /** On the clock of the loop. */
  due: number;
  ring(): void;
  /** A short timer that was pending when the handler ended still gets its turn. */
  readonly isShort?: boolean;
  /** Whether code counts on a timer: Node.js would wait for it. */
  isNeeded?(): boolean;
  /** Code that should run once waits for it. A timer that was set when a race began is taken for its timeout instead. */
  hasWork?: boolean;
}

/** The part of an event loop that only a call with timers, immediates or sleeps needs. */
export class Timers {
  readonly alarms = new Alarms();
  readonly immediates = new Set<() => void>();
  /** The alarms that were due when the last wait ended. */
  due: Alarm[] = [];
  /** The host's wait has shown that the time is at least this. */
  private floor = 0;
  /** The floor once the running wait has timed out. */
  private nextFloor = 0;

  constructor(private readonly clock: { now(): number }) {}

  now(): number {
    return Math.max(this.clock.now(), this.floor);
  }

  get hasPending(): boolean {
    return this.immediates.size + this.alarms.sorted.length > 0;
  }

  get hasDue(): boolean {
    return this.immediates.size + this.due.length > 0;
  }

  /** The most milliseconds that the next wait may take; undefined if there is no limit. */
  timeout(): number | undefined {
    this.nextFloor = this.floor;
    if (this.immediates.size > 0) return 0;
    const first = this.alarms.sorted[0];
    if (!first) return undefined;
    const timeout = Math.min(Math.max(0, Math.ceil(first.due - this.now())), WAIT_MS_MAX);
    if (timeout > 0 && timeout < WAIT_MS_MAX) this.nextFloor = first.due;
    return timeout;
  }

  waited(hasTimedOut: boolean): void {
    if (hasTimedOut) this.floor = this.nextFloor;
    const { sorted } = this.alarms;
    this.due = sorted.length === 0 ? [] : sorted.slice(0, this.alarms.after(this.now()));
  }
}

export class Alarms {
  /** Of equal times, the one that was added first comes first. */
  readonly sorted: Alarm[] = [];

  add(alarm: Alarm): void {
    const at = this.after(alarm.due);
    if (at === this.sorted.length) this.sorted.push(alarm);
    else this.sorted.splice(at, 0, alarm);
  }

  remove(alarm: Alarm): void {
    const at = this.sorted.lastIndexOf(alarm, this.after(alarm.due) - 1);
    if (at >= 0) this.sorted.splice(at, 1);
  }

  /** The place of the first one that is due later. */
  after(time: number): number {
    let [low, high] = [0, this.sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.sorted[middle]!.due <= time) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
