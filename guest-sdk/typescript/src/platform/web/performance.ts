// High Resolution Time and User Timing, on the engine's clock.

import { structuredClone } from "./clone.js";
import { EventTarget } from "./event.js";
import { dictionary, expose, INTERNAL, internal, isObject, required } from "./idl.js";

const clock = globalThis.performance;

interface Fields {
  readonly name: string;
  readonly entryType: string;
  readonly startTime: number;
  readonly duration: number;
  readonly detail: unknown;
}

export class PerformanceEntry {
  readonly #fields: Fields;

  static {
    for (const name of ["name", "entryType", "startTime", "duration", "detail"] as const) {
      Object.defineProperty(this.prototype, name, {
        configurable: true,
        get(this: PerformanceEntry) {
          return this.#fields[name];
        },
      });
    }
  }

  constructor(key: unknown, fields: Fields) {
    internal(key);
    this.#fields = { ...fields, detail: structuredClone(fields.detail ?? null) };
  }

  toJSON(): Fields {
    return { ...this.#fields };
  }
}
expose(PerformanceEntry, "PerformanceEntry");

function checked(time: number): number {
  if (typeof time !== "number" || !(time >= 0)) throw new TypeError(`${time} is not a valid timestamp`);
  return time;
}

export class PerformanceMark extends PerformanceEntry {
  constructor(name: string, options: PerformanceMarkOptions | undefined = undefined) {
    required(arguments.length, 1, "PerformanceMark");
    const { startTime = clock.now(), detail } = dictionary(options, "the options of a mark");
    super(INTERNAL, { name: `${name}`, entryType: "mark", startTime: checked(startTime), duration: 0, detail });
  }
}
expose(PerformanceMark, "PerformanceMark");

export class PerformanceMeasure extends PerformanceEntry {}
expose(PerformanceMeasure, "PerformanceMeasure");

type Entry = PerformanceEntry & Fields;

export class Performance extends EventTarget {
  #entries: Entry[] = [];

  constructor(key: unknown = undefined) {
    internal(key);
    super();
  }

  get timeOrigin(): number {
    return clock.timeOrigin;
  }

  now(): number {
    return clock.now();
  }

  toJSON(): object {
    return { timeOrigin: clock.timeOrigin };
  }

  mark(name: string, options: PerformanceMarkOptions | undefined = undefined): PerformanceMark {
    required(arguments.length, 1, "performance.mark");
    return this.#add(new PerformanceMark(name, options));
  }

  measure(name: string, from: string | PerformanceMeasureOptions | undefined = undefined, to: string | undefined = undefined): PerformanceMeasure {
    required(arguments.length, 1, "performance.measure");
    const { start, end, duration, detail }: Partial<Record<keyof PerformanceMeasureOptions, string | number | undefined>> = isObject(from) ? from : { start: from };
    const ends = [start, end].filter((time) => time !== undefined).length;
    if ((isObject(from) && ends > 0 && to !== undefined) || (duration !== undefined && ends !== 1)) {
      throw new TypeError("performance.measure takes at most two of a start, an end and a duration, and a duration not alone");
    }
    const length = duration === undefined ? undefined : checked(duration as number);
    const last = this.#time(to ?? end) ?? (length === undefined ? clock.now() : this.#time(start)! + length);
    const startTime = this.#time(start) ?? (length === undefined ? 0 : last - length);
    return this.#add(new PerformanceMeasure(INTERNAL, { name: `${name}`, entryType: "measure", startTime, duration: last - startTime, detail }));
  }

  getEntries(): Entry[] {
    return this.#entries.toSorted((one, other) => one.startTime - other.startTime);
  }

  getEntriesByType(type: string): Entry[] {
    required(arguments.length, 1, "performance.getEntriesByType");
    return this.getEntries().filter(matching(type, undefined));
  }

  getEntriesByName(name: string, type: string | undefined = undefined): Entry[] {
    required(arguments.length, 1, "performance.getEntriesByName");
    return this.getEntries().filter(matching(type, `${name}`));
  }

  clearMarks(name: string | undefined = undefined): void {
    this.#clear(matching("mark", name));
  }

  clearMeasures(name: string | undefined = undefined): void {
    this.#clear(matching("measure", name));
  }

  #add(entry: PerformanceEntry): PerformanceEntry {
    this.#entries.push(entry as Entry);
    return entry;
  }

  #clear(matches: (entry: Entry) => boolean): void {
    this.#entries = this.#entries.filter((entry) => !matches(entry));
  }

  #time(mark: string | number | undefined): number | undefined {
    if (mark === undefined) return undefined;
    if (typeof mark === "number") return checked(mark);
    const found = this.#entries.findLast(matching("mark", mark));
    if (!found) throw new DOMException(`The "${mark}" performance mark has not been set`, "SyntaxError");
    return found.startTime;
  }
}
expose(Performance, "Performance");

function matching(type: string | undefined, name: string | undefined): (entry: Entry) => boolean {
  return (entry) => (type === undefined || entry.entryType === `${type}`) && (name === undefined || entry.name === `${name}`);
}

export const performance = new Performance(INTERNAL);
