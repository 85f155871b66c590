// `Intl.DisplayNames`

import { table, type Table } from "./data.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addService, define } from "./namespace.js";
import { choice, type Options, strictOptionsOf, withoutUndefined } from "./options.js";
import { parseTag } from "./tag.js";

/** A row like `region DE`: the long, short and narrow name, and for a language the same without dialects. 0 repeats the one before. */
export type Names = (string | null | 0)[];

const STYLES = ["long", "short", "narrow"] as const;

/** Gives the usual form of a code, if it is valid. */
const FORMS: Record<string, (code: string) => string | false> = {
  language: (code) => !/-\w-/.test(code) && parseTag(code).base,
  region: (code) => /^([a-z]{2}|\d{3})$/i.test(code) && code.toUpperCase(),
  script: (code) => /^[a-z]{4}$/i.test(code) && code[0]!.toUpperCase() + code.slice(1).toLowerCase(),
  currency: (code) => /^[a-z]{3}$/i.test(code) && code.toUpperCase(),
  calendar: (code) => /^[a-z\d]{3,8}(-[a-z\d]{3,8})*$/i.test(code) && code.toLowerCase(),
  dateTimeField: (code) => /^(era|year|quarter|month|weekOfYear|weekday|day|dayPeriod|hour|minute|second|timeZoneName)$/.test(code) && code,
};

class DisplayNames {
  readonly #resolved: { locale: string; style: (typeof STYLES)[number]; type: string; fallback: string; languageDisplay: string | undefined };
  readonly #rows: Table;

  constructor(locales: unknown, given: unknown) {
    const requested = new Requested(locales);
    const options = strictOptionsOf(given);
    readMatcher(options);
    const style = choice(options, "style", STYLES) ?? "long";
    const type = choice(options, "type", Object.keys(FORMS));
    if (!type) throw new TypeError("the option type is missing");
    const fallback = choice(options, "fallback", ["code", "none"]) ?? "code";
    const display = choice(options, "languageDisplay", ["dialect", "standard"]) ?? "dialect";
    this.#resolved = { locale: requested.resolved("DisplayNames"), style, type, fallback, languageDisplay: type === "language" ? display : undefined };
    this.#rows = table("stead:intl/display-names", requested.contained.id)!;
  }

  of(given: unknown): string | undefined {
    const { style, type, fallback, languageDisplay } = this.#resolved;
    const code = FORMS[type]!(`${given}`);
    if (!code) throw new RangeError(`"${given}" is no valid ${type}`);
    if (code !== `${given}` && this.#rows(`exact ${type}`)) return fallback === "code" ? `${given}` : undefined;
    const names = this.#rows<Names>(`${type} ${code}`);
    // The build has asked for all regions, and for all languages of two letters.
    if (!names && type !== "region" && !(type === "language" && code.length === 2)) {
      throw new RangeError(`this module has no name for the ${type} ${code}; add it to package.json: "stead": { "intl": ["${type} ${code}"] }`);
    }
    const place = STYLES.indexOf(style) + (languageDisplay === "standard" ? STYLES.length : 0);
    return (names?.slice(0, place + 1).findLast((name) => name !== 0) as string | null) ?? (fallback === "code" ? code : undefined);
  }

  resolvedOptions(): Options {
    return withoutUndefined(this.#resolved);
  }
}

define(DisplayNames, "supportedLocalesOf", supportedLocalesOf);
addService("DisplayNames", DisplayNames);
