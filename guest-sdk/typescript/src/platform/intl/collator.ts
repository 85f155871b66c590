// `Intl.Collator` and `localeCompare`

import { call } from "../libraries/collator.js";
import { table } from "./data.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addCallableService, define } from "./namespace.js";
import { choice, flag, identifier, type Options, optionsOf } from "./options.js";

/** What an order does without options. */
export interface Order {
  /** As `resolvedOptions` reports it. */
  collation: string;
  /** Whether the reported locale has the keyword, if the option has chosen this order. */
  isInTag: boolean;
  caseFirst: string;
  /** The values of `ignorePunctuation` that come of none, and of false. Old versions of Node.js cannot turn it off in Thai. */
  ignoresPunctuation: [boolean, boolean];
}

/** The row `locale` of a table `collation`. */
export interface Collation {
  usages: { sort: Order; search: Order };
  collations: Record<string, Order>;
  /** A locale whose order is that of searches in this one. The library has no rules for searches. */
  search?: string;
}

/** Those of the library. */
const COLLATIONS = ["compat", "dict", "emoji", "eor", "phonebk", "phonetic", "pinyin", "stroke", "trad", "unihan", "zhuyin"];
/** ICU's rules for searches treat these in a way of their own. */
const SEARCHED_OTHERWISE = /[\u0590-\u06ff\u0e00-\u0eff\u1100-\u11ff\u1980-\u19df\u2260\u3130-\u318f\uaa80-\uaadf\uac00-\ud7ff\ufb1d-\ufdff\ufe70-\ufefc]|\u0338/;

type Compare = (left: unknown, right: unknown) => number;

function collate(locales: unknown, given: unknown): [Compare, resolved: Options] {
  const requested = new Requested(locales);
  const options = optionsOf(given);
  const { id } = requested.contained;
  const locale = table("stead:intl/collation", id)!<Collation>("locale")!;
  const usage = choice(options, "usage", ["sort", "search"]) ?? "sort";
  readMatcher(options);
  const chosen = identifier(options, "collation");
  const co = requested.setting("co", chosen, usage === "sort" ? Object.keys(locale.collations) : []);
  const usual = co ? locale.collations[co]! : locale.usages[usage];
  const numeric = requested.setting("kn", flag(options, "numeric")?.toString(), ["true", "false"]) === "true";
  const caseFirst = requested.setting("kf", choice(options, "caseFirst", ["upper", "lower", "false"]), ["upper", "lower", "false"]) ?? usual.caseFirst;
  const sensitivity = choice(options, "sensitivity", ["base", "accent", "case", "variant"]) ?? "variant";
  const ignores = flag(options, "ignorePunctuation");
  const ignorePunctuation = ignores || usual.ignoresPunctuation[ignores === undefined ? 0 : 1];
  if (co && !COLLATIONS.includes(co)) throw new RangeError(`a function has no collation ${co}; leave it out`);
  if (usage === "search" && !locale.search) throw new RangeError(`a function has no collator with the usage search for ${id}; use "sort"`);

  const order = usage === "search" ? locale.search! : co ? `${id}-u-co-${co}` : id;
  const settings = `${order}${order.includes("-u-") ? "" : "-u"}-kf-${caseFirst}-kn-${numeric} ${sensitivity} ${ignorePunctuation ? "shifted" : "kept"}`;
  const compare: Compare = (left, right) => {
    const texts = [`${left}`, `${right}`];
    if (usage === "search" && texts.some((text) => SEARCHED_OTHERWISE.test(text))) {
      throw new RangeError('a function cannot compare Arabic, Hebrew, Thai, Lao or Korean with the usage search; use "sort"');
    }
    return call(settings, ...texts)[0]! - 1;
  };
  // V8 reports these keywords even if an option overrides them.
  for (const key of ["kn", "kf"]) requested.setting(key, undefined, ["true", "false", "upper", "lower"]);
  const tag = requested.resolved("Collator", co && usual.isInTag && !requested.keywords["kn"] && !requested.keywords["kf"] ? { co } : {});
  return [compare, { locale: tag, usage, sensitivity, ignorePunctuation, collation: usual.collation, numeric, caseFirst }];
}

class Collator {
  readonly #compare: Compare;
  readonly #resolved: Options;

  constructor(locales?: unknown, options?: unknown) {
    [this.#compare, this.#resolved] = collate(locales, options);
  }

  get compare(): Compare {
    return this.#compare;
  }

  resolvedOptions(): Options {
    return { ...this.#resolved };
  }
}

define(Collator, "supportedLocalesOf", supportedLocalesOf);
addCallableService("Collator", Collator);

/** A sort asks for the same collator many times. */
let last: [key: unknown[], Compare] | undefined;
const OPTIONS = ["usage", "localeMatcher", "collation", "numeric", "caseFirst", "sensitivity", "ignorePunctuation"];

define(String.prototype, "localeCompare", function (this: string, other: unknown, locales?: unknown, given?: unknown): number {
  const text = String.prototype.concat.call(this);
  const key = given === undefined ? [locales] : [locales, ...OPTIONS.map((name) => optionsOf(given)[name])];
  const isSame = last?.[0].length === key.length && key.every((value, at) => typeof value !== "object" && value === last![0][at]);
  if (!isSame) last = [key, collate(locales, given)[0]];
  return last![1](text, other);
});
