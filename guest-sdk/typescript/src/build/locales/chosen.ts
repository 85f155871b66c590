// Decides which locales a module contains.

import { CALENDARS } from "../../platform/intl/date-pattern.js";
import type { Contained } from "../../platform/intl/locales.js";
import type { Rows } from "../../platform/intl/table.js";
import { DEFAULT_LOCALE, parseTag } from "../../platform/intl/tag.js";
import { Failure } from "../failure.js";
import type { Mentions } from "./mentions.js";

export interface Chosen {
  id: string;
  /** All that have this data. */
  tags: string[];
  numberingSystems: string[];
  /** One that is only for a package has no data for rare options. */
  dates: { calendar: string; numberingSystem: string; isForPackage: boolean }[];
}

export function chooseLocales({ listed, found, calendars, numberingSystems, hasIsoCalendar }: Mentions): Chosen[] {
  if (Intl.DateTimeFormat.supportedLocalesOf("es").length === 0) {
    throw new Failure("this Node.js was built without full ICU, from which a module gets the data of Intl; build with one from nodejs.org");
  }
  for (const tag of listed) {
    const fault = faultOf(tag);
    if (fault) throw new Failure(`package.json: "${tag}" in "stead": { "locales" } ${fault}`);
  }
  const chosen: Chosen[] = [];
  for (const tag of [DEFAULT_LOCALE, ...listed, ...found.filter((tag) => !faultOf(tag))]) {
    const { base, keywords } = parseTag(tag);
    const id = Intl.getCanonicalLocales(base)[0]!;
    let locale = chosen.find(({ tags }) => tags.includes(id));
    if (!locale) chosen.push((locale = { id, tags: synonymsOf(id), numberingSystems: [], dates: [] }));
    if (!locale.tags.includes(base)) locale.tags.push(base);
    const usual = new Intl.DateTimeFormat(id).resolvedOptions();
    for (const system of [usual.numberingSystem, "latn", keywords["nu"], ...numberingSystems]) {
      for (const calendar of [usual.calendar, "gregory", keywords["ca"], ...calendars]) addVariant(locale, system, calendar, false);
    }
  }
  if (hasIsoCalendar) addVariant(chosen[0]!, "latn", "iso8601", true);
  return chosen;
}

function faultOf(tag: string): string | undefined {
  try {
    if (Intl.DateTimeFormat.supportedLocalesOf(tag).length === 0) return "is a locale that Node.js does not know";
  } catch {
    return 'is no valid locale; write it like "en-GB"';
  }
  const { ca, nu } = parseTag(tag).keywords;
  if (ca && !CALENDARS.includes(ca)) return `has the calendar ${ca}; a function has ${CALENDARS.join(", ")}`;
  return nu && !isNumberingSystem(nu) ? `has the numbering system ${nu}, which Node.js does not know` : undefined;
}

function isNumberingSystem(name: string): boolean {
  return name === "latn" || Intl.supportedValuesOf("numberingSystem").includes(name);
}

function addVariant(locale: Chosen, numberingSystem: string | undefined, calendar: string | undefined, isForPackage: boolean): void {
  if (!numberingSystem || !isNumberingSystem(numberingSystem)) return;
  if (!locale.numberingSystems.includes(numberingSystem)) locale.numberingSystems.push(numberingSystem);
  if (!calendar || !CALENDARS.includes(calendar)) return;
  const isThere = locale.dates.some((other) => other.calendar === calendar && other.numberingSystem === numberingSystem);
  if (!isThere) locale.dates.push({ calendar, numberingSystem, isForPackage });
}

/** `de`, `de-DE` and `de-Latn-DE` are one locale. Egypt is the likely region of `ar` too, but has other digits. */
function synonymsOf(id: string): string[] {
  const full = new Intl.Locale(id).maximize();
  const { language, script, region } = full;
  const sample = (tag: string): string => {
    const date = new Intl.DateTimeFormat(tag, { dateStyle: "full", timeStyle: "full", timeZone: "UTC" });
    return date.format(0) + new Intl.NumberFormat(tag, { style: "currency", currency: "USD" }).format(-1234567);
  };
  const wanted = sample(id);
  const shorter = [[language], [language, region], [language, script], [language, script, region]].map((subtags) => subtags.filter(Boolean).join("-"));
  return [...new Set([id, ...shorter.filter((tag) => new Intl.Locale(tag).maximize().baseName === full.baseName && sample(tag) === wanted)])];
}

const SERVICES = ["DateTimeFormat", "NumberFormat", "Collator", "PluralRules", "RelativeTimeFormat", "ListFormat", "DisplayNames", "Segmenter"];

export function localeRows(locales: readonly Chosen[]): Rows {
  const rows: Rows = { "most fraction digits": accepts(() => new Intl.NumberFormat(DEFAULT_LOCALE, { maximumFractionDigits: 100 })) ? 100 : 20 };
  for (const { id, tags } of locales) {
    const { calendar, numberingSystem } = new Intl.DateTimeFormat(id).resolvedOptions();
    for (const tag of tags) {
      const localeOf = (name: string): string => new (Reflect.get(Intl, name))(withDefault(tag), name === "DisplayNames" ? { type: "region" } : {}).resolvedOptions().locale;
      const resolved = Object.fromEntries(SERVICES.map((name) => [name, localeOf(name)]));
      rows[tag] ??= { id, canonical: Intl.getCanonicalLocales(tag)[0]!, calendar, numberingSystem, resolved } satisfies Contained;
    }
  }
  return rows;
}

/** Not every service has every locale, and must not fall back to that of this machine. */
export function withDefault(tag: string): string[] {
  return [tag, DEFAULT_LOCALE];
}

export function accepts(make: () => unknown): boolean {
  try {
    make();
    return true;
  } catch {
    return false;
  }
}
