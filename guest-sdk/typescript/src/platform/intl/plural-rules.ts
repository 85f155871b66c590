// `Intl.PluralRules`

import { data, table, type Table } from "./data.js";
import { decimalOf, digitOptions, magnitudeOf, plainOf, readRounding, round, type Rounding } from "./decimal.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addService, define } from "./namespace.js";
import { choice, type Options, optionsOf, withoutUndefined } from "./options.js";

class PluralRules {
  readonly #requested: Requested;
  readonly #type: string;
  readonly #rounding: Rounding;
  readonly #rows: Table;

  constructor(locales?: unknown, given?: unknown) {
    this.#requested = new Requested(locales);
    const options = optionsOf(given);
    readMatcher(options);
    this.#type = choice(options, "type", ["cardinal", "ordinal"]) ?? "cardinal";
    // Versions of Node.js disagree on these: some ignore them.
    for (const name of ["notation", "roundingMode", "roundingIncrement"]) {
      if (options[name] !== undefined) throw new RangeError(`the plural rules of a function have no option ${name}; round the number first`);
    }
    this.#rounding = readRounding(options, 0, 3, false);
    this.#rows = table("stead:intl/plurals", this.#requested.contained.id)!;
  }

  select(value: unknown): string {
    const number = decimalOf(+(value as number));
    if (!number.special && magnitudeOf(number) >= 18) throw new RangeError("a function has no plural for a number of more than 18 digits");
    const rule = data.plurals[this.#requested.contained.id]![this.#type === "ordinal" ? 1 : 0];
    return number.special ? "other" : rule(plainOf(round(number, this.#rounding)), 0);
  }

  selectRange(start: unknown, end: unknown): string {
    if (start === undefined || end === undefined) throw new TypeError("a range needs a start and an end");
    if (Number.isNaN(+(start as number)) || Number.isNaN(+(end as number))) throw new RangeError("an end of the range is NaN");
    return this.#rows<string>(`${this.select(start)} ${this.select(end)}`) ?? "other";
  }

  resolvedOptions(): Options {
    const locale = this.#requested.resolved("PluralRules");
    return withoutUndefined({ locale, type: this.#type, ...digitOptions(this.#rounding), pluralCategories: this.#rows(this.#type) });
  }
}

define(PluralRules, "supportedLocalesOf", supportedLocalesOf);
addService("PluralRules", PluralRules);
