// `Intl.RelativeTimeFormat`

import { table, type Table } from "./data.js";
import { decimalOf } from "./decimal.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addService, define } from "./namespace.js";
import { around, partsOf, type Plurals } from "./number-template.js";
import { type NumberWriter, numberWriter } from "./number-writer.js";
import { choice, identifier, type Options, optionsOf } from "./options.js";
import { joined, type Part } from "./parts.js";

/** A row like `day long`. `words` are those like "tomorrow", by the count. */
export interface RelativeUnit {
  past: Plurals<string>;
  future: Plurals<string>;
  words: Record<number, string>;
}

class RelativeTimeFormat {
  readonly #resolved: { locale: string; style: string; numeric: string; numberingSystem: string };
  readonly #rows: Table;
  readonly #writer: NumberWriter;

  constructor(locales?: unknown, given?: unknown) {
    const requested = new Requested(locales);
    const options = optionsOf(given);
    readMatcher(options);
    const numberingSystem = requested.setting("nu", identifier(options, "numberingSystem")) ?? requested.contained.numberingSystem;
    const style = choice(options, "style", ["long", "short", "narrow"]) ?? "long";
    const numeric = choice(options, "numeric", ["always", "auto"]) ?? "always";
    this.#resolved = { locale: requested.resolved("RelativeTimeFormat"), style, numeric, numberingSystem };
    this.#rows = table("stead:intl/relative", requested.contained.id)!;
    this.#writer = numberWriter(requested.contained.id, { numberingSystem, roundingMode: "halfEven" });
  }

  format(value: unknown, unit: unknown): string {
    return joined(this.#parts(value, unit));
  }

  formatToParts(value: unknown, unit: unknown): Part[] {
    return this.#parts(value, unit);
  }

  resolvedOptions(): Options {
    return { ...this.#resolved };
  }

  #parts(value: unknown, givenUnit: unknown): Part[] {
    const count = +(value as number);
    const unit = `${givenUnit}`.replace(/s$/, "");
    if (!Number.isFinite(count)) throw new RangeError(`a relative time is finite, not ${count}`);
    const row = this.#rows<RelativeUnit>(`${unit} ${this.#resolved.style}`);
    if (!row) throw new RangeError(`there is no unit "${givenUnit}" of relative time`);
    // ICU takes a count for a whole one if it rounds to that in hundredths.
    const word = this.#resolved.numeric === "auto" ? row.words[(Math.sign(count) * Math.round(Math.abs(count) * 100)) / 100] : undefined;
    if (word !== undefined) return [{ type: "literal", value: word }];
    const number = decimalOf(count);
    const { digits, category } = this.#writer.write(number);
    const forms = number.isNegative ? row.past : row.future;
    return around(partsOf(forms[category] ?? forms.other), digits.map((part) => ({ ...part, unit })));
  }
}

define(RelativeTimeFormat, "supportedLocalesOf", supportedLocalesOf);
addService("RelativeTimeFormat", RelativeTimeFormat);
