// Chooses the pattern for the options of a date, and writes times with it.

import { needOption, type Table } from "./data.js";
import * as patterns from "./date-pattern.js";
import { CALENDARS, type Components, componentsOf, DATE_COMPONENTS, type DateLocale, keyOf, type PatternRow, TIME_COMPONENTS, type Token } from "./date-pattern.js";
import { readMatcher, Requested } from "./locales.js";
import { choice, flag, identifier, integer, type Options, optionsOf, text, withoutUndefined } from "./options.js";
import { joined, merged, type Part } from "./parts.js";
import { namesOf, UTC, zoneOf } from "./zones.js";

export interface DateFormat {
  resolved(): Options;
  text(ms: number): string;
  parts(ms: number): Part[];
  rangeText(startMs: number, endMs: number): string;
  rangeParts(startMs: number, endMs: number): Part[];
}

/** What is written if the options name nothing of it. The constructor adds the date only if there is no time either. */
export type Default = "date" | "time" | "both" | "date or nothing";

export function dateFormat(locales: unknown, given: unknown, usual: Default): DateFormat {
  const requested = new Requested(locales);
  const options = optionsOf(given);
  readMatcher(options);
  const calendar = requested.setting("ca", identifier(options, "calendar")) ?? requested.contained.calendar;
  const numberingSystem = requested.setting("nu", identifier(options, "numberingSystem")) ?? requested.contained.numberingSystem;
  if (!CALENDARS.includes(calendar)) throw new RangeError(`a function has no calendar ${calendar}; set the option calendar to one of ${CALENDARS.join(", ")}`);
  const rows = requested.variant("stead:intl/dates", numberingSystem, calendar);
  const locale = rows<DateLocale>("locale")!;

  const hour12 = flag(options, "hour12");
  const chosenCycle = choice(options, "hourCycle", patterns.HOUR_CYCLES);
  const byHour12 = hour12 === undefined ? undefined : (locale.cycles[`${hour12} ${requested.keywords["hc"]}`] ?? locale.cycles[`${hour12}`]);
  const hourCycle = requested.setting("hc", byHour12 ?? chosenCycle, patterns.HOUR_CYCLES) ?? locale.cycles.usual;
  const zone = zoneOf(text(options, "timeZone") ?? "UTC");
  const wanted = readComponents(options, usual);
  if (wanted["hour"] || wanted["timeStyle"]) wanted["hourCycle"] = hourCycle;
  if (wanted["dayPeriod"]) needOption("dayPeriod");
  const zoneStyle = wanted["timeZoneName"] as string | undefined;
  if (zoneStyle) needOption("timeZoneName");
  if (zoneStyle?.endsWith("Generic")) needOption(zoneStyle);

  const [shown, pattern] = patternOf(rows, locale, wanted);
  const tokens = patterns.tokensOf(pattern);
  if (zone !== UTC && !zoneStyle && pattern.includes("{z")) needOption("timeStyle");
  const zoneName = zone === UTC || !pattern.includes("{z") ? (style: number) => locale.utcNames[style]! : namesOf(zone, requested.contained.id, locale.digits);
  const lists: string[][] = [];
  const fractionalDigits = wanted["fractionalSecondDigits"] as number;
  const fieldsAt = (ms: number) => patterns.fieldsAt(ms + zone.offsetAt(ms) * 1000, calendar, locale.isJulian);
  const fill = (some: readonly Token[], ms: number): Part[] =>
    patterns.fill(some, fieldsAt(ms), {
      digits: locale.digits,
      fractionalDigits,
      names: (row) => (lists[row] ??= rows(`names ${row}`)!),
      zoneName: (style) => zoneName(style, ms),
    });
  const textOf = (parts: Part[]): string => (locale.hasPlainSpaces ? joined(parts).replaceAll("\u202f", " ") : joined(parts));

  /** Undefined if the ends look the same. */
  function range(startMs: number, endMs: number): Part[] | undefined {
    needOption("formatRange");
    const choices = rows<number[]>(`range ${keyOf(wanted)}`);
    if (!choices) throw unsupported("a range", wanted, "take dateStyle and timeStyle, or fewer components");
    const row = choices[patterns.differenceOf(fieldsAt(startMs), fieldsAt(endMs))];
    if (!row) return undefined;
    const sections = rows<string[]>(`sections ${row}`)!.map(patterns.tokensOf);
    const sources = ["shared", "startRange", "shared", "endRange", "shared"];
    return merged(sections.flatMap((some, at) => fill(some, at < 3 ? startMs : endMs).map((part) => ({ ...part, source: sources[at]! }))));
  }

  return {
    resolved() {
      const { hourCycle: cycle, ...components } = shown;
      if (components["fractionalSecondDigits"]) components["fractionalSecondDigits"] = fractionalDigits;
      const clock = { hourCycle: cycle, hour12: cycle && (cycle === "h11" || cycle === "h12") };
      const ordered = Object.keys({ ...DATE_COMPONENTS, ...TIME_COMPONENTS, dateStyle: 0, timeStyle: 0 }).map((name) => [name, components[name]]);
      const tag = requested.resolved("DateTimeFormat", !cycle && (byHour12 ?? chosenCycle) ? { hc: undefined } : {});
      return withoutUndefined({ locale: tag, calendar, numberingSystem, timeZone: zone.id, ...clock, ...Object.fromEntries(ordered) });
    },
    text: (ms) => textOf(fill(tokens, ms)),
    parts: (ms) => fill(tokens, ms),
    rangeText(startMs, endMs) {
      const parts = range(startMs, endMs);
      return parts ? joined(parts) : textOf(fill(tokens, startMs));
    },
    rangeParts: (startMs, endMs) => range(startMs, endMs) ?? fill(tokens, startMs).map((part) => ({ ...part, source: "shared" })),
  };
}

function readComponents(options: Options, usual: Default): Components {
  const wanted: Components = {};
  for (const [name, values] of Object.entries({ ...DATE_COMPONENTS, ...TIME_COMPONENTS })) {
    const value = name === "fractionalSecondDigits" ? integer(options, name, 1, 3) : choice(options, name, values as readonly string[]);
    if (value !== undefined) wanted[name] = value;
  }
  choice(options, "formatMatcher", ["basic", "best fit"]);
  const [dateStyle, timeStyle] = [choice(options, "dateStyle", patterns.STYLES), choice(options, "timeStyle", patterns.STYLES)];
  if (dateStyle || timeStyle) {
    const [other] = Object.keys(wanted);
    if (other) throw new TypeError(`the option ${other} does not go with dateStyle or timeStyle`);
    if (usual === "date" && timeStyle) throw new TypeError("toLocaleDateString takes no timeStyle");
    if (usual === "time" && dateStyle) throw new TypeError("toLocaleTimeString takes no dateStyle");
    return { dateStyle, timeStyle };
  }
  const hasDate = ["weekday", "year", "month", "day"].some((name) => wanted[name]);
  const hasTime = ["dayPeriod", "hour", "minute", "second", "fractionalSecondDigits"].some((name) => wanted[name]);
  if (usual === "date" ? !hasDate : usual !== "time" && !hasDate && !hasTime) Object.assign(wanted, { year: "numeric", month: "numeric", day: "numeric" });
  if (usual === "time" ? !hasTime : usual === "both" && !hasDate && !hasTime) Object.assign(wanted, { hour: "numeric", minute: "numeric", second: "numeric" });
  return wanted;
}

/** Like ICU, this joins the patterns of the date and of the time, unless the locale has one for the whole. */
function patternOf(rows: Table, locale: DateLocale, wanted: Components): [shown: Components, pattern: string] {
  const whole = rows<PatternRow>(keyOf(wanted));
  if (whole) return [componentsOf(whole[0]), whole[1]];
  const half = (isDate: boolean) => rows<PatternRow>(keyOf(Object.fromEntries(Object.entries(wanted).filter(([name]) => name in DATE_COMPONENTS === isDate))));
  const [date, time] = [half(true), half(false)];
  const isWeekdayAlone = Object.keys(DATE_COMPONENTS).every((name) => name === "weekday" || !wanted[name]);
  if (!date || !time || isWeekdayAlone) throw unsupported("a date", wanted, "add the components between these, or leave some out");
  const pattern = locale.glues[patterns.glueOf(wanted)]!.replace(/\{[DT]\}/g, (field) => (field === "{D}" ? date : time)[1]);
  return [{ ...componentsOf(date[0]), ...componentsOf(time[0]) }, pattern];
}

function unsupported(what: string, wanted: Components, advice: string): RangeError {
  return new RangeError(`a function cannot format ${what} with the options ${JSON.stringify(wanted)}; ${advice}`);
}
