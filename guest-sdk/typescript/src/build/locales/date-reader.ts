// Reads the pattern of a format of Node.js from what it writes for some times.

import { type Components, type DateLocale, type Fields, fieldsAt, fill, LISTED, NOON, tokensOf, TYPES, ZONE_STYLES } from "../../platform/intl/date-pattern.js";
import { joined, type Part } from "../../platform/intl/parts.js";
import type { Rows } from "../../platform/intl/table.js";
import { poolIn } from "./pool.js";

/** The year, the month from 0, the day, the hour, the minute, the second and the millisecond. */
export type Time = number[];

/** Between them, these tell all lists of names apart, and show which numbers are padded. */
const TELLING: Time[] = [
  [2003, 2, 4, 5, 6, 7, 89], [2003, 8, 6, 12, 6, 7, 0], [-2, 0, 8, 0, 30, 30, 0],
  [2003, 4, 8, 12, 0, 0, 0], [2003, 1, 5, 1, 30, 30, 0], [2003, 10, 9, 13, 0, 0, 0],
];
/** These have every value of each list, also at the other end of a range. */
const ALL: Time[] = [
  ...TELLING,
  ...Array.from({ length: 72 }, (_, at) => [2003, at % 12, 4 + (at % 17), at % 24, 30, 30, 0]),
  [2003, 0, 4, 0, 0, 0, 0], [2003, 0, 4, 12, 1, 0, 0], [2003, 0, 4, 12, 0, 1, 0], [2003, 0, 4, 12, 0, 0, 1],
];
const LETTERS = new Map(Object.entries(TYPES).map(([letter, type]) => [type, letter]));

export function msOf([year, month, day, hour, minute, second, ms]: Time): number {
  return new Date(Date.UTC(2000, month!, day, hour, minute, second, ms)).setUTCFullYear(year!);
}

/** Each part with the time that it shows. */
export type Sample = (Part & { ms: number })[];

export class DateReader {
  private readonly lists: Record<string, string[][]> = {};
  private readonly rowOfList = new Map<string[], number>();
  private readonly fields = new Map<number, Fields>();
  private readonly pooled: (list: string[]) => number;

  constructor(
    private readonly rows: Rows,
    private readonly calendar: string,
    private readonly locale: Pick<DateLocale, "digits" | "isJulian" | "utcNames">,
  ) {
    this.pooled = poolIn(rows, "names ");
  }

  /** A piece of the pattern for each part. Undefined if the pattern would not write the same, which makes the module refuse. */
  read(write: (time: Time) => Sample, requested: Components, isRange: boolean): string[] | undefined {
    const telling = TELLING.slice(0, isRange ? undefined : 4).map(write);
    if (telling.some((sample) => sample.length !== telling[0]!.length)) return undefined;
    let all: Sample[] | undefined;
    const pieces: string[] = [];
    for (const [at, { type, value }] of telling[0]!.entries()) {
      const letter = LETTERS.get(type);
      const shown = telling.map((sample) => sample[at]!);
      if (type === "literal") pieces.push(value);
      else if (!letter) return undefined;
      else if (LISTED.includes(letter)) pieces.push(`{${letter}${this.list(letter, requested[type], shown, () => (all ??= ALL.map(write)).flatMap((sample) => sample[at] ?? []))}}`);
      else if (letter === "z") pieces.push(`{z${this.zoneStyleOf(value, requested["timeZoneName"])}}`);
      else pieces.push(`{${letter}${this.width(letter, shown)}}`);
    }
    const isRight = (sample: Sample): boolean => sample.every((part, at) => /^\{[dmsSy]/.test(pieces[at]!) ? this.filled(pieces[at]!, part.ms) === part.value : part.type === telling[0]![at]!.type);
    return telling.every(isRight) && !pieces.includes("{z-1}") ? pieces : undefined;
  }

  private fieldsAt(ms: number): Fields {
    if (!this.fields.has(ms)) this.fields.set(ms, fieldsAt(ms, this.calendar, this.locale.isJulian));
    return this.fields.get(ms)!;
  }

  private filled(piece: string, ms: number): string {
    const { digits, utcNames } = this.locale;
    return joined(fill(tokensOf(piece), this.fieldsAt(ms), { digits, fractionalDigits: 3, names: (row) => this.rows[`names ${row}`] as string[], zoneName: (style) => utcNames[style]! }));
  }

  private list(letter: string, width: unknown, telling: Sample, all: () => Sample): number {
    const placeOf = (ms: number): number => {
      const { h, m, s, [letter]: value } = this.fieldsAt(ms);
      return letter === "a" && h === 12 && m === 0 && s === 0 ? NOON : value!;
    };
    const known = (this.lists[`${letter} ${width}`] ??= []);
    const found = known.find((list) => telling.every(({ ms, value }) => list[placeOf(ms)] === value));
    if (found) return this.rowOfList.get(found)!;
    const list: string[] = [];
    for (const { ms, value } of all()) list[placeOf(ms)] ??= value;
    known.push(list);
    return this.rowOfList.set(list, this.pooled(list)).get(list)!;
  }

  private zoneStyleOf(name: string, requested: unknown): number {
    const style = ZONE_STYLES.indexOf(requested as never);
    return this.locale.utcNames[style] === name ? style : this.locale.utcNames.indexOf(name);
  }

  private width(letter: string, shown: Sample): number {
    const lengths = shown.map(({ ms, value }) => [[...value].length, `${this.fieldsAt(ms)[letter]}`.length] as const);
    if (lengths.some(([written, needed]) => written < needed)) return 0;
    return lengths.find(([written, needed]) => written > needed)?.[0] ?? 1;
  }
}
