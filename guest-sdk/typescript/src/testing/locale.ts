// Gives Node.js the zone and the locale of a function, so that no test passes because of those of its machine.

import { DEFAULT_LOCALE } from "../platform/intl/tag.js";

const SERVICES = ["DateTimeFormat", "NumberFormat", "Collator", "PluralRules", "RelativeTimeFormat", "ListFormat", "DisplayNames", "Segmenter"];

/** Each with the place of its argument `locales`. */
const METHODS: [owner: object, name: string, place: number][] = [
  [Date.prototype, "toLocaleString", 0],
  [Date.prototype, "toLocaleDateString", 0],
  [Date.prototype, "toLocaleTimeString", 0],
  [Number.prototype, "toLocaleString", 0],
  [BigInt.prototype, "toLocaleString", 0],
  [String.prototype, "toLocaleUpperCase", 0],
  [String.prototype, "toLocaleLowerCase", 0],
  [String.prototype, "localeCompare", 1],
];

export function useDefaultsOfFunctions(): void {
  process.env["TZ"] = "UTC";
  const { locale, timeZone } = new Intl.DateTimeFormat().resolvedOptions();
  // A thread cannot change the zone of its process.
  if (timeZone !== "UTC" && new Date(2026, 6).getTimezoneOffset() !== 0) throw new Error(`the time zone of a function is UTC, not ${timeZone}; run the tests with TZ=UTC`);
  if (locale === DEFAULT_LOCALE) return;
  for (const name of SERVICES) withDefault(Intl, name, 0);
  for (const method of METHODS) withDefault(...method);
}

function withDefault(owner: object, name: string, place: number): void {
  const filled = (values: unknown[]): unknown[] => {
    const locales = values[place];
    return locales === undefined || (Array.isArray(locales) && locales.length === 0) ? Object.assign([...values], { [place]: DEFAULT_LOCALE }) : values;
  };
  const replacement = new Proxy(Reflect.get(owner, name), {
    apply: (real, self, values) => Reflect.apply(real, self, filled(values)),
    construct: (real, values, made) => Reflect.construct(real, filled(values), made),
  });
  Reflect.set(owner, name, replacement);
}
