// The data behind `Intl`: what the build's own Node.js writes, for the locales, services and options that a bundle names.

import * as cardinals from "make-plural/cardinals";
import * as ordinals from "make-plural/ordinals";
import { type Rows, tableOf } from "../platform/intl/table.js";
import type { Bundle } from "./bundle.js";
import { cacheOf } from "./locales/cache.js";
import { type Chosen, chooseLocales, localeRows } from "./locales/chosen.js";
import { dateRows } from "./locales/dates.js";
import { mentionsOf } from "./locales/mentions.js";
import { numberRows } from "./locales/numbers.js";
import { ruleOf } from "./locales/plurals.js";
import { collationRows, customRows, displayNameRows, listRows, pluralRows, relativeRows, valueRows } from "./locales/services.js";
import { zoneEras, zoneNameRows, zoneRows } from "./locales/zones.js";
import type { Project } from "./project.js";

/** An expression that gives the `LocaleData` of `platform/intl/data.ts`. */
export function localeData(project: Project, bundle: Bundle): string {
  const kinds = new Set(Array.from(bundle.code.matchAll(/stead:intl\/([a-z-]+)/g), ([, kind]) => kind!));
  const mentions = mentionsOf(project, bundle);
  const locales = chooseLocales(mentions);
  const { options } = mentions;
  const some = (...names: string[]): string[] => options.filter((option) => names.some((name) => new RegExp(`^${name}$`).test(option)));
  const cached = cacheOf(project);
  const tables: Record<string, string> = {};
  const add = (path: string[], inputs: unknown, make: () => Rows): void => {
    if (kinds.has(path[0]!)) tables[path.join("/")] = cached([path, inputs], () => tableOf(make()));
  };

  const tags = locales.flatMap(({ tags }) => tags);
  add(["locales"], locales, () => localeRows(locales));
  add(["customs"], tags, () => customRows(tags));
  add(["values"], [], valueRows);
  for (const locale of locales) {
    const { id } = locale;
    for (const { calendar, numberingSystem, isForPackage } of locale.dates) {
      const wanted = isForPackage ? [] : some("timeZoneName", "shortGeneric", "dayPeriod", "formatRange");
      add(["dates", id, numberingSystem, calendar], wanted, () => dateRows(id, { calendar, numberingSystem }, wanted));
    }
    const ofNumbers = some("currency", "unit", "compact", "formatRange", ".*-per-.*");
    for (const system of locale.numberingSystems) add(["numbers", id, system], ofNumbers, () => numberRows(id, system, ofNumbers));
    add(["plurals", id], [], () => pluralRows(id));
    add(["relative", id], [], () => relativeRows(id));
    add(["lists", id], [], () => listRows(id));
    add(["collation", id], [], () => collationRows(id));
    const named = [...some("\\w+ .*"), ...tags.map((tag) => `language ${tag}`)];
    add(["display-names", id], named, () => displayNameRows(id, named));
  }

  const hasZones = kinds.has("zones") && options.includes("timeZone");
  if (hasZones) add(["zones"], [], zoneRows);
  if (hasZones && some("timeZoneName", "timeStyle").length > 0) {
    const hasGeneric = options.includes("shortGeneric");
    const found = () => cached(["eras", hasGeneric], () => zoneEras(hasGeneric));
    add(["zone-eras"], hasGeneric, () => found().eras);
    for (const { id } of locales) add(["zone-names", id], hasGeneric, () => zoneNameRows(id, found().samples, hasGeneric));
  }

  const rules = ({ id }: Chosen): string => `${JSON.stringify(id)}: [${ruleOf(cardinals, id)}, ${ruleOf(ordinals, id)}]`;
  const plurals = kinds.has("numbers") || kinds.has("plurals") ? locales.map(rules) : [];
  const plain = { tables, options, zones: hasZones ? "stead:library/zones" : undefined };
  return `{ ...${JSON.stringify(plain)}, plurals: { ${plurals.join()} } }`;
}
