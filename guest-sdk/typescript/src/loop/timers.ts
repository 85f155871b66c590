// The timers of one call of an action, in the order in which they are due.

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
