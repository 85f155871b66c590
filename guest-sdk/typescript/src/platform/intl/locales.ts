// Finds a requested locale among those of the module.

import { table, type Table } from "./data.js";
import { choice, type Options, optionsOf } from "./options.js";
import { DEFAULT_LOCALE, parseTag, tagsOf, withKeywords } from "./tag.js";

/** A row of the table `locales`. */
export interface Contained {
  /** Names the tables, which `de` and `de-DE` share. */
  id: string;
  /** Differs from the key if that is an outdated tag. */
  canonical: string;
  calendar: string;
  numberingSystem: string;
  /** What each service reports as its locale. */
  resolved: Record<string, string>;
}

export class Requested {
  readonly contained: Contained;
  private readonly base: string;
  readonly keywords: Record<string, string>;
  private readonly used: Record<string, string> = {};

  constructor(locales: unknown) {
    const { base, keywords } = tagsOf(locales).map(parseTag)[0] ?? { base: DEFAULT_LOCALE, keywords: {} };
    this.contained = containedOf(base);
    this.base = base;
    this.keywords = keywords;
  }

  /** An option takes the place of the tag's keyword. */
  setting(key: string, option: string | undefined, allowed?: readonly string[]): string | undefined {
    const [chosen, keyword] = [option, this.keywords[key]].map((value) => (!allowed || allowed.includes(value!) ? value : undefined));
    if (keyword !== undefined && (chosen ?? keyword) === keyword) this.used[key] = keyword;
    return chosen ?? keyword;
  }

  /** The table of this locale for a numbering system, or for that and a calendar. */
  variant(kind: `stead:intl/${string}`, nu: string, ca?: string): Table {
    const found = table(kind, this.contained.id, nu, ...(ca ? [ca] : []));
    if (found) return found;
    const { numberingSystem, calendar } = this.contained;
    const tag = withKeywords(this.base, { ca: ca === calendar ? undefined : ca, nu: nu === numberingSystem ? undefined : nu });
    throw notContained(tag, `the numbering system ${nu}${ca ? ` with the calendar ${ca}` : ""} for ${this.base}`);
  }

  /** With the keywords that `setting` has used. */
  resolved(service: string, more: Record<string, string | undefined> = {}): string {
    return withKeywords(this.contained.resolved[service]!, { ...this.used, ...more });
  }
}

const known = new Map<string, Contained>();

export function containedOf(base: string): Contained {
  const found = known.get(base) ?? table("stead:intl/locales")!<Contained>(base);
  if (!found) throw notContained(base, `the locale ${base}`);
  known.set(base, found);
  return found;
}

function notContained(tag: string, what: string): RangeError {
  return new RangeError(`this module does not contain ${what}; add it to package.json: "stead": { "locales": ["${tag}"] }`);
}

export function readMatcher(options: Options): void {
  choice(options, "localeMatcher", ["lookup", "best fit"]);
}

/** Throws for a locale that the module lacks. To leave it out would make the caller fall back, where it does not in Node. */
export function supportedLocalesOf(locales: unknown, options?: unknown): string[] {
  const tags = tagsOf(locales).map(parseTag);
  readMatcher(optionsOf(options));
  return [...new Set(tags.map(({ base, keywords }) => withKeywords(containedOf(base).canonical, keywords)))];
}
