// The patterns of dates. The build derives them from what Node.js writes, and the module fills them in.
//
// A pattern is text with fields like `{d2}`: the letter of a type, and a number. That number is the least count of digits, the
// style of a zone's name, or the row of a list of names. The year's 0 stands for the last two digits.

import { inDigits, type Part } from "./parts.js";

export const CALENDARS = ["gregory", "iso8601", "buddhist"];

const NUMERIC = ["numeric", "2-digit"] as const;
const NAMED = ["narrow", "short", "long"] as const;
export const ZONE_STYLES = ["short", "long", "shortOffset", "longOffset", "shortGeneric", "longGeneric"] as const;
export const HOUR_CYCLES = ["h11", "h12", "h23", "h24"] as const;
export const STYLES = ["full", "long", "medium", "short"] as const;

export const DATE_COMPONENTS = { weekday: NAMED, era: NAMED, year: NUMERIC, month: [...NUMERIC, ...NAMED], day: NUMERIC };
export const TIME_COMPONENTS = { dayPeriod: NAMED, hour: NUMERIC, minute: NUMERIC, second: NUMERIC, fractionalSecondDigits: [3], timeZoneName: ZONE_STYLES };
const KEYED = Object.entries<readonly unknown[]>({ ...DATE_COMPONENTS, ...TIME_COMPONENTS, hourCycle: HOUR_CYCLES, dateStyle: STYLES, timeStyle: STYLES });

export type Components = Record<string, string | number | undefined>;

/** A short name for a choice of components. All counts of fractional digits have the same. */
export function keyOf(components: Components): string {
  const place = (name: string, values: readonly unknown[]) => (typeof components[name] === "number" ? 1 : values.indexOf(components[name]) + 1);
  return KEYED.reduceRight((key, [name, values]) => key * (values.length + 1) + place(name, values), 0).toString(36);
}

export function componentsOf(key: string): Components {
  const components: Components = {};
  let rest = parseInt(key, 36);
  for (const [name, values] of KEYED) {
    const place = rest % (values.length + 1);
    if (place > 0) components[name] = values[place - 1] as string;
    rest = (rest - place) / (values.length + 1);
  }
  return components;
}

/** Which of a locale's four ways joins this date to a time. */
export function glueOf({ month, weekday }: Components): number {
  return month === "long" ? (weekday ? 0 : 1) : month === "short" ? 2 : 3;
}

/** A row of a table `dates`: what `resolvedOptions` reports, as a key, and the pattern. */
export type PatternRow = [resolved: string, pattern: string];

/** The row `locale` of a table `dates`. */
export interface DateLocale {
  digits: string[];
  /** Without the option `hour12`, and by keys like `true` and `true h23` with it and the tag's cycle. Versions of Node.js disagree on those. */
  cycles: { usual: string } & Record<string, string>;
  /** With `{D}` and `{T}` for the date and the time. */
  glues: string[];
  /** The calendar is the Julian one before October 1582. */
  isJulian: boolean;
  /** `format` writes a plain space where `formatToParts` has a narrow one. */
  hasPlainSpaces: boolean;
  /** By the style of the name. */
  utcNames: string[];
}

export const TYPES: Record<string, string> = {
  E: "weekday", G: "era", y: "year", M: "month", d: "day", a: "dayPeriod",
  h: "hour", m: "minute", s: "second", S: "fractionalSecond", z: "timeZoneName",
};

/** By the letters of `TYPES`. Months, weekdays and eras count from 0. */
export type Fields = Record<string, number>;

const DAY_MS = 86_400_000;
const GREGORIAN_SINCE_MS = Date.UTC(1582, 9, 15);
const BUDDHIST_YEARS = 543;

/** `localMs` is the time plus the offset of the zone. */
export function fieldsAt(localMs: number, calendar: string, isJulian: boolean): Fields {
  const days = Math.floor(localMs / DAY_MS);
  const ms = localMs - days * DAY_MS;
  const [year, M, d] = dateOf(days, isJulian && localMs < GREGORIAN_SINCE_MS);
  const [G, y] = calendar === "buddhist" ? [1, year + BUDDHIST_YEARS] : year > 0 ? [1, year] : [0, 1 - year];
  const h = Math.floor(ms / 3_600_000);
  return { G, y, M, d, E: (((days + 4) % 7) + 7) % 7, a: h, h, m: Math.floor(ms / 60_000) % 60, s: Math.floor(ms / 1000) % 60, S: ms % 1000 };
}

/** Richards's algorithm. `Date` knows no Julian calendar, and ends before the last local times do. */
function dateOf(days: number, isJulian: boolean): [year: number, month: number, day: number] {
  const { floor } = Math;
  const julianDay = days + 2_440_588;
  const skipped = isJulian ? 0 : floor((floor((4 * julianDay + 274_277) / 146_097) * 3) / 4) - 38;
  const quarters = 4 * (julianDay + 1401 + skipped) + 3;
  const years = floor(quarters / 1461);
  const fifths = 5 * floor((quarters - years * 1461) / 4) + 2;
  const month = (floor(fifths / 153) + 2) % 12;
  return [years - 4716 + (month < 2 ? 1 : 0), month, floor((fifths % 153) / 5) + 1];
}

/** Literals have no letter. */
export type Token = { letter: string; number: number } | { letter: undefined; text: string };

export function tokensOf(pattern: string): Token[] {
  const pieces = pattern.split(/\{(\w+)\}/).map((text, at): Token => (at % 2 ? { letter: text[0]!, number: +text.slice(1) } : { letter: undefined, text }));
  return pieces.filter((token) => token.letter || (token as { text: string }).text);
}

/** The types whose values are looked up. Even hours and months in digits are, since locales count and write them in many ways. */
export const LISTED = "EGMah";
/** The place of noon in the names of day periods, after those of the hours. */
export const NOON = 24;

export interface Filling {
  digits: readonly string[];
  fractionalDigits: number;
  names(row: number): readonly string[];
  zoneName(style: number): string;
}

export function fill(tokens: readonly Token[], fields: Fields, filling: Filling): Part[] {
  const valueOf = (letter: string, number: number): string => {
    if (letter === "z") return filling.zoneName(number);
    const value = fields[letter]!;
    const isZeroOrHidden = (of: string): boolean => fields[of] === 0 || !tokens.some((token) => token.letter === of);
    if (LISTED.includes(letter)) return filling.names(number)[letter === "a" && value === 12 && isZeroOrHidden("m") && isZeroOrHidden("s") ? NOON : value]!;
    if (letter === "S") return inDigits(`${value}`.padStart(3, "0").slice(0, filling.fractionalDigits), filling.digits);
    return inDigits(number === 0 ? `0${value}`.slice(-2) : `${value}`.padStart(number, "0"), filling.digits);
  };
  return tokens.map((token) => (token.letter === undefined ? { type: "literal", value: token.text } : { type: TYPES[token.letter]!, value: valueOf(token.letter, token.number) }));
}

/** A range has a pattern for each of these, and takes that of the first in which its ends differ. */
export const DIFFERENCES = "GyMdahmsS";

export function differenceOf(start: Fields, end: Fields): number {
  return [...DIFFERENCES].findIndex((letter) => (letter === "a" ? start["h"]! < 12 !== end["h"]! < 12 : start[letter] !== end[letter]));
}
