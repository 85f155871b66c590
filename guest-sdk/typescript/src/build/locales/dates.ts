// The table of a locale's dates: a pattern for each choice of components.

import * as patterns from "../../platform/intl/date-pattern.js";
import { type Components, DATE_COMPONENTS, type DateLocale, HOUR_CYCLES, keyOf, type PatternRow, STYLES, ZONE_STYLES } from "../../platform/intl/date-pattern.js";
import type { Rows } from "../../platform/intl/table.js";
import { DateReader, msOf, type Sample, type Time } from "./date-reader.js";
import { digitsOf } from "./numbers.js";
import { poolIn } from "./pool.js";

/** Every way to take one of the values of each component. */
function product(choices: Record<string, readonly (string | number | undefined)[]>): Components[] {
  return Object.entries(choices).reduce((all: Components[], [name, values]) => all.flatMap((some) => values.map((value) => ({ ...some, [name]: value }))), [{}]);
}

function crossed(some: readonly Components[], others: readonly Components[]): Components[] {
  return some.flatMap((one) => others.map((other) => ({ ...one, ...other })));
}

const { weekday, era, year, month, day } = DATE_COMPONENTS;
const { dayPeriod, hour, minute, second } = patterns.TIME_COMPONENTS;
const optional = <T>(values: readonly T[]) => [undefined, ...values];

const DATES = product({ weekday: optional(weekday), era: optional(era), year: optional(year), month: optional(month), day: optional(day) }).filter(
  (date) => date["weekday"] || date["year"] || date["month"] || date["day"],
);
/** None of these leaves a component out between two others. */
const CLOCKS = crossed([...product({ hour }), ...product({ hour, minute, second: optional(second) })], product({ hourCycle: HOUR_CYCLES }));
const TIMES = [
  ...CLOCKS,
  ...product({ hour, minute, second, fractionalSecondDigits: [3], hourCycle: HOUR_CYCLES }),
  ...product({ minute: optional(minute), second, fractionalSecondDigits: optional([3]) }),
  ...product({ minute }),
  { fractionalSecondDigits: 3 },
];
const STYLED = [...product({ dateStyle: STYLES }), ...product({ dateStyle: optional(STYLES), timeStyle: STYLES, hourCycle: HOUR_CYCLES })];
/** A weekday is the only part of a date that has patterns together with a time. */
const WEEKDAYS = product({ weekday: optional(weekday) });

const USUAL_DATES = [
  ...product({ weekday: [undefined, "short", "long"], year: [undefined, "numeric"], month: ["numeric", "short", "long"], day: ["numeric"] }),
  { year: "numeric", month: "2-digit", day: "2-digit" },
];
const USUAL_CLOCKS = [{ hour: "numeric", minute: "numeric", second: "numeric" }, { hour: "numeric", minute: "numeric" }, ...product({ hour, minute: ["2-digit"] })];

export function dateRows(id: string, variant: { calendar: string; numberingSystem: string }, options: readonly string[]): Rows {
  const formatOf = (components: Components | { hour12?: boolean }, tag = id) => new Intl.DateTimeFormat(tag, { ...variant, ...components, timeZone: "UTC" });
  const cycleOf = (more: { hour12?: boolean }, tag = id): string => formatOf({ hour: "numeric", ...more }, tag).resolvedOptions().hourCycle!;
  const partOf = (format: Intl.DateTimeFormat, type: string, ms: number): string => format.formatToParts(ms).find((part) => part.type === type)!.value;
  const locale: DateLocale = {
    digits: digitsOf(id, variant.numberingSystem),
    cycles: { usual: cycleOf({}), true: cycleOf({ hour12: true }), false: cycleOf({ hour12: false }) },
    glues: [],
    isJulian: partOf(formatOf({ day: "numeric", numberingSystem: "latn" }), "day", Date.UTC(1500, 5, 25)) !== "25",
    hasPlainSpaces: !new Date(0).toLocaleTimeString("en-US").includes("\u202f"),
    utcNames: ZONE_STYLES.map((timeZoneName) => partOf(formatOf({ timeZoneName }), "timeZoneName", 0)),
  };
  const cycles = product({ hourCycle: [...new Set(Object.values(locale.cycles))] });
  for (const hour12 of [true, false]) for (const hc of HOUR_CYCLES) locale.cycles[`${hour12} ${hc}`] = cycleOf({ hour12 }, `${id}-u-hc-${hc}`);
  const rows: Rows = { locale };
  const reader = new DateReader(rows, variant.calendar, locale);

  function rowOf(components: Components): PatternRow | undefined {
    const format = formatOf(components);
    const write = (time: Time): Sample => {
      const ms = msOf(time);
      return format.formatToParts(ms).map(({ type, value }) => ({ type, value, ms }));
    };
    const pieces = reader.read(write, components, false);
    return pieces && [keyOf(format.resolvedOptions() as unknown as Components), pieces.join("")];
  }

  const wanted = [...DATES, ...crossed(WEEKDAYS, TIMES), ...STYLED];
  if (options.includes("dayPeriod")) wanted.push(...crossed(crossed(WEEKDAYS, [{}, ...CLOCKS]), product({ dayPeriod })));
  const zoneStyles = options.includes("timeZoneName") ? ZONE_STYLES.filter((style) => options.includes("shortGeneric") || !style.endsWith("Generic")) : [];
  wanted.push(...crossed([...TIMES, ...crossed(product({ weekday }), [{}, ...CLOCKS])], product({ timeZoneName: zoneStyles })));
  for (const components of wanted) rows[keyOf(components)] = rowOf(components);
  for (const timeZoneName of zoneStyles) rows[keyOf({ timeZoneName })] = [keyOf({ timeZoneName }), `{z${ZONE_STYLES.indexOf(timeZoneName)}}`];

  const clock = { hour: "numeric", minute: "numeric", hourCycle: "h23" };
  for (const date of USUAL_DATES.filter((date) => date["year"] && date["month"] !== "2-digit")) {
    const [whole, ofDate, ofTime] = [{ ...date, ...clock }, date, clock].map((components) => rowOf(components)?.[1]);
    const glue = ofDate && ofTime && whole?.replace(ofDate, "{D}").replace(ofTime, "{T}");
    if (glue && glue.includes("{D}") && glue.includes("{T}")) locale.glues[patterns.glueOf(date)] ??= glue;
  }

  if (options.includes("formatRange")) {
    const zones = product({ timeZoneName: optional(zoneStyles.slice(0, 1)) });
    const ranges = [...DATES.filter((date) => !date["era"]), ...STYLED, ...crossed(CLOCKS, zones), ...crossed(crossed(USUAL_DATES, USUAL_CLOCKS), cycles)];
    const pooled = poolIn(rows, "sections ");
    for (const components of ranges) rows[`range ${keyOf(components)}`] = rangeOf(formatOf(components), components, reader)?.map((sections) => (sections ? pooled(sections) : 0));
  }
  return rows;
}

/** For each difference the five sections of the pattern: shared, start, shared, end, shared. Null if the ends look the same. */
function rangeOf(format: Intl.DateTimeFormat, components: Components, reader: DateReader): (string[] | null)[] | undefined {
  const result: (string[] | null)[] = [];
  for (const letter of patterns.DIFFERENCES) {
    let places: number[] = [];
    const write = (time: Time): Sample => {
      const [start, end] = [msOf(time), msOf(differing(time, letter))];
      let place = 0;
      places = [];
      return format.formatRangeToParts(start, end).map(({ type, value, source }) => {
        place = source === "startRange" ? 1 : source === "endRange" ? 3 : place + (place % 2);
        places.push(place);
        return { type, value, ms: place < 3 ? start : end };
      });
    };
    write([2003, 2, 4, 5, 6, 7, 0]);
    const first = places;
    if (first.every((place) => place === 0)) {
      result.push(null);
      continue;
    }
    const pieces = reader.read(write, components, true);
    if (!pieces || first.some((place, at) => place < (first[at - 1] ?? 0))) return undefined;
    result.push([0, 1, 2, 3, 4].map((place) => pieces.filter((_, at) => first[at] === place).join("")));
  }
  return result;
}

function differing(time: Time, letter: string): Time {
  const changed = (at: number, change: (value: number) => number): Time => time.with(at, change(time[at]!));
  if (letter === "G") return changed(0, (year) => (year > 0 ? -2 : 2003));
  if (letter === "a") return changed(3, (hour) => (hour + 12) % 24);
  return changed("yMdhmsS".indexOf(letter), (value) => value ^ 1);
}
