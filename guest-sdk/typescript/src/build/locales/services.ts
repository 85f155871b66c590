// The tables of the smaller services.

import type { Collation, Order } from "../../platform/intl/collator.js";
import type { Names } from "../../platform/intl/display-names.js";
import type { ListTexts } from "../../platform/intl/list-format.js";
import type { RelativeUnit } from "../../platform/intl/relative-time-format.js";
import type { Rows } from "../../platform/intl/table.js";
import { accepts, withDefault } from "./chosen.js";
import { templateOf } from "./numbers.js";
import { byPlural, examplesOf } from "./plurals.js";

const STYLES = ["long", "short", "narrow"] as const;

export function pluralRows(id: string): Rows {
  const [cardinal, ordinal] = (["cardinal", "ordinal"] as const).map((type) => new Intl.PluralRules(withDefault(id), { type }));
  const rows: Rows = { cardinal: cardinal!.resolvedOptions().pluralCategories, ordinal: ordinal!.resolvedOptions().pluralCategories };
  const examples = Object.entries(examplesOf(id));
  const ranges = cardinal as unknown as { selectRange(start: number, end: number): string };
  for (const [first, start] of examples) for (const [last, end] of examples) rows[`${first} ${last}`] = ranges.selectRange(+start, +end);
  return rows;
}

export function relativeRows(id: string): Rows {
  const rows: Rows = {};
  const examples = examplesOf(id);
  for (const style of STYLES) {
    const [always, auto] = (["always", "auto"] as const).map((numeric) => new Intl.RelativeTimeFormat(id, { style, numeric }));
    for (const unit of ["year", "quarter", "month", "week", "day", "hour", "minute", "second"] as const) {
      const formsOf = (sign: number) => byPlural(examples, (example) => templateOf(always!.formatToParts(sign * +example, unit)));
      const words = [-2, -1, 0, 1, 2].map((count) => [count, auto!.format(count, unit)] as const).filter(([count, word]) => word !== always!.format(count, unit));
      rows[`${unit} ${style}`] = { past: formsOf(-1), future: formsOf(1), words: Object.fromEntries(words) } satisfies RelativeUnit;
    }
  }
  return rows;
}

export function listRows(id: string): Rows {
  const rows: Rows = {};
  for (const type of ["conjunction", "disjunction", "unit"] as const) {
    for (const style of STYLES) {
      // Hebrew has its usual conjunction only before a Hebrew letter.
      const textsOf = (length: number): string[] => new Intl.ListFormat(id, { type, style }).format(Array(length).fill("א")).split("א");
      rows[`${type} ${style}`] = [textsOf(2), textsOf(4)] satisfies ListTexts;
    }
  }
  return rows;
}

export function collationRows(id: string): Rows {
  const collatorOf = (options: Intl.CollatorOptions, tag = id) => new Intl.Collator(withDefault(tag), options);
  const usualOf = (options: Intl.CollatorOptions): Order => {
    const { collation, caseFirst, ignorePunctuation } = collatorOf(options).resolvedOptions();
    const whenOff = collatorOf({ ...options, ignorePunctuation: false }).resolvedOptions().ignorePunctuation;
    return { collation, isInTag: collatorOf(options).resolvedOptions().locale.includes("-co-"), caseFirst, ignoresPunctuation: [ignorePunctuation, whenOff] };
  };
  const known = Intl.supportedValuesOf("collation").filter((co) => collatorOf({}, `${id}-u-co-${co}`).resolvedOptions().locale.includes(`-co-${co}`));
  const collations = Object.fromEntries(known.map((co) => [co, usualOf({ collation: co as "emoji" })]));

  const letters = [[0x20, 0x24f], [0x370, 0x52f], [0x900, 0x97f], [0x3041, 0x30ff], [0x4e00, 0x4e40]].flatMap(([first, last]) => codes(first!, last!));
  const texts = [...letters, ...pairsOf(codes(0x61, 0x7a))];
  const orderOf = ({ compare }: Intl.Collator): string => texts.toSorted(compare).map((text, at, all) => compare(all[at - 1] ?? "", text) + text).join();
  const isLikeSearch = (tag: string): boolean =>
    (["base", "variant"] as const).every((sensitivity) => {
      const same = { sensitivity, caseFirst: "false", ignorePunctuation: false } as const;
      return orderOf(collatorOf(same, tag)) === orderOf(collatorOf({ ...same, usage: "search" }));
    });
  const search = [id, "en", ...Object.keys(collations).map((co) => `${id}-u-co-${co}`)].find(isLikeSearch);
  return { locale: { usages: { sort: usualOf({}), search: usualOf({ usage: "search" }) }, collations, ...(search && { search }) } satisfies Collation };
}

function codes(first: number, last: number): string[] {
  return Array.from({ length: last + 1 - first }, (_, at) => String.fromCharCode(first + at));
}

function pairsOf(letters: readonly string[]): string[] {
  return letters.flatMap((first) => letters.map((second) => first + second));
}

/** `further` are keys of rows, such as `script Cher`. */
export function displayNameRows(id: string, further: readonly string[]): Rows {
  const pairs = pairsOf(codes(0x61, 0x7a));
  const likely = pairs.map((language) => new Intl.Locale(language).maximize()).filter(({ region }) => region);
  const usual: Record<Intl.DisplayNamesType, string[]> = {
    language: [...pairs, ...likely.map(({ language, region }) => `${language}-${region}`), ..."fil yue en-GB en-AU en-CA es-MX es-419 fr-CA pt-PT de-AT de-CH zh-TW zh-Hans zh-Hant".split(" ")],
    region: [...pairs.map((pair) => pair.toUpperCase()), ...Array.from({ length: 1000 }, (_, number) => `${number}`.padStart(3, "0"))],
    script: likely.map(({ script }) => script!),
    currency: Intl.supportedValuesOf("currency"),
    calendar: Intl.supportedValuesOf("calendar"),
    dateTimeField: "era year quarter month weekOfYear weekday day dayPeriod hour minute second timeZoneName".split(" "),
  };
  const rows: Rows = {};
  for (const [type, known] of Object.entries(usual) as [Intl.DisplayNamesType, string[]][]) {
    const displays = type === "language" ? (["dialect", "standard"] as const) : (["dialect"] as const);
    const services = displays.flatMap((languageDisplay) => STYLES.map((style) => new Intl.DisplayNames(withDefault(id), { type, style, languageDisplay, fallback: "none" })));
    // Some versions of Node.js know no region or script in small letters.
    if (type === "region" || type === "script") rows[`exact ${type}`] = !services[0]!.of(type === "region" ? "us" : "cyrl");
    const more = further.filter((key) => key.startsWith(`${type} `)).map((key) => key.slice(type.length + 1));
    for (const code of new Set([...known, ...more.filter((code) => accepts(() => services[0]!.of(code)))])) {
      const names: Names = services.map((service) => service.of(code) ?? null).map((name, at, all) => (name === all[at - 1] ? 0 : name));
      while (names.at(-1) === 0) names.pop();
      const isImplied = names[0] === null && names.length === 1 && (type === "region" || code.length === 2);
      if (!isImplied) rows[`${type} ${code}`] = names;
    }
  }
  return rows;
}

export function customRows(tags: readonly string[]): Rows {
  const names = ["calendars", "collations", "hourCycles", "numberingSystems", "textInfo", "timeZones", "weekInfo"];
  const methodOf = (name: string): string => `get${name[0]!.toUpperCase()}${name.slice(1)}`;
  const rows: Rows = { members: [...names, ...names.map(methodOf)].filter((member) => member in Intl.Locale.prototype) };
  rows["language of und"] = new Intl.Locale("und").language;
  for (const locale of tags.map((tag) => new Intl.Locale(tag))) {
    rows[locale.baseName] = Object.fromEntries(names.map((name) => [name, Reflect.get(locale, methodOf(name))?.call(locale) ?? Reflect.get(locale, name)]));
  }
  return rows;
}

export function valueRows(): Rows {
  const keys = ["calendar", "collation", "currency", "numberingSystem", "timeZone", "unit"] as const;
  return Object.fromEntries(keys.map((key) => [key, Intl.supportedValuesOf(key)]));
}
