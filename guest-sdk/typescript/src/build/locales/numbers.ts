// The table of a locale's numbers.

import * as cardinals from "make-plural/cardinals";
import { type Body, type Compact, type Currency, type NumberLocale, PART_TYPES, UNKNOWN_CURRENCY } from "../../platform/intl/number-template.js";
import { joined, type Part } from "../../platform/intl/parts.js";
import type { Rows } from "../../platform/intl/table.js";
import { accepts } from "./chosen.js";
import { byPlural, examplesOf, ruleOf } from "./plurals.js";
import { poolIn } from "./pool.js";

type Options = Intl.NumberFormatOptions;

const LETTERS = new Map(Object.entries(PART_TYPES).map(([letter, type]) => [type, letter]));
/** No locale has a word for a greater power of ten. */
const LAST_MAGNITUDE = 20;
const UNIT_DISPLAYS = ["short", "narrow", "long"] as const;

/** `symbol` is left out of it. */
export function templateOf(parts: readonly Part[], symbol?: string): string {
  const pieces = parts.map(({ type, value }) => (!LETTERS.has(type) ? "#" : type === "currency" && value === symbol ? "c" : LETTERS.get(type) + value));
  return pieces.filter((piece, at) => piece !== "#" || pieces[at - 1] !== "#").join("|");
}

export function digitsOf(id: string, numberingSystem: string): string[] {
  const format = new Intl.NumberFormat(id, { numberingSystem });
  return Array.from({ length: 10 }, (_, digit) => format.format(digit));
}

export function numberRows(id: string, numberingSystem: string, options: readonly string[]): Rows {
  const numbers = new Numbers(id, numberingSystem, options);
  numbers.addBody("decimal", {});
  numbers.addBody("percent", { style: "percent" });
  if (options.includes("currency")) numbers.addCurrencies();
  if (options.includes("unit")) numbers.addUnits([...Intl.supportedValuesOf("unit"), ...options.filter((option) => option.includes("-per-"))]);
  return numbers.rows;
}

class Numbers {
  readonly rows: Rows = {};
  private readonly pooled = poolIn(this.rows, "signs ");
  private readonly examples: Record<string, string>;

  constructor(
    private readonly id: string,
    private readonly numberingSystem: string,
    private readonly options: readonly string[],
  ) {
    this.examples = examplesOf(id);
    const plain = this.format({});
    const exponentOf = (value: number): string => {
      const parts = this.format({ notation: "scientific" }).formatToParts(value);
      return templateOf(parts.slice(1, -1));
    };
    this.rows["locale"] = {
      digits: digitsOf(id, numberingSystem),
      nan: plain.format(NaN),
      infinity: plain.format(Infinity),
      grouping: [1e3, 1e4, 1e5].findIndex((value) => plain.formatToParts(value).length > 1) + 1,
      exponents: [exponentOf(1e5), exponentOf(1e-5)],
      dash: joined(plain.formatRangeToParts(1, 2).slice(1, -1)),
    } satisfies NumberLocale;
  }

  private format(options: Options): Intl.NumberFormat {
    return new Intl.NumberFormat(this.id, { numberingSystem: this.numberingSystem, ...options });
  }

  /** Gives the row of signs for a number as it is shown. */
  private signsOf(options: Options, symbol: string | undefined): (digits: string, exponent?: number) => number {
    const [usual, signed] = (["auto", "always"] as const).map((signDisplay) => this.format({ ...options, signDisplay }));
    return (digits, exponent = 0) => {
      const value = digits === "Infinity" ? digits : `${digits}e${exponent}`;
      const cases = [[usual, value], [usual, `-${value}`], [signed, value]] as [Intl.NumberFormat, `${number}`][];
      const exact = cases.map(([format, value]) => format.formatToParts(value));
      const approximate = this.options.includes("formatRange") ? cases.map(([format, value]) => format.formatRangeToParts(value, value)) : [];
      return this.pooled([...exact, ...approximate].map((parts) => templateOf(parts, symbol)));
    };
  }

  /** `separated` has the separators, if they are not those of `options`. */
  addBody(name: string, options: Options, symbol?: string, separated = options): void {
    const parts = this.format({ ...separated, useGrouping: "always", minimumFractionDigits: 1 }).formatToParts(1e12);
    const valuesOf = (type: string): string[] => parts.filter((part) => part.type === type).map(({ value }) => value);
    const sizes = valuesOf("integer").map((digits) => [...digits].length);
    const signs = this.signsOf(options, symbol);
    const [[decimal], [group = ""]] = [valuesOf("decimal"), valuesOf("group")];
    this.rows[`body ${name}`] = { decimal: decimal!, group, sizes: group ? [sizes.at(-1)!, sizes.at(-2)!] : [1e9, 1e9], finite: signs("7"), special: signs("Infinity") } satisfies Body;
    if (!this.options.includes("compact")) return;
    // With compact numbers, ICU takes percent for a unit.
    if (options.style === "percent") {
      for (const unitDisplay of UNIT_DISPLAYS) this.rows[`compact percent ${unitDisplay}`] = this.names({ style: "unit", unit: "percent", unitDisplay, notation: "compact" });
      return;
    }
    for (const compactDisplay of ["short", "long"] as const) {
      this.rows[`${compactDisplay} ${name}`] = this.compact({ ...options, notation: "compact", compactDisplay, useGrouping: false }, symbol);
    }
  }

  private compact(options: Options, symbol: string | undefined): Compact {
    const digits = (minimumFractionDigits: number): Options => ({ ...options, minimumFractionDigits, maximumFractionDigits: 1 });
    const [format, signs, signsWithZero] = [this.format(digits(0)), this.signsOf(digits(0), symbol), this.signsOf(digits(1), symbol)];
    return Array.from({ length: LAST_MAGNITUDE + 1 }, (_, magnitude) => {
      const shown = format.formatToParts(`7e${magnitude}` as `${number}`).find(({ type }) => type === "integer")!;
      const length = [...shown.value].length;
      const shift = magnitude + 1 - length;
      if (shift === 0) return [0, { other: signs("7") }];
      const forms = byPlural(examplesOf(this.id, length), (example) => signs(example, shift));
      const one = length === 1 ? signsWithZero("1", shift) : undefined;
      return [shift, one && one !== (forms[ruleOf(cardinals, this.id)("1.0", 0)] ?? forms.other) ? { ...forms, 1: one } : forms];
    });
  }

  /** The templates around a number that has a name. */
  private names(options: Options) {
    const format = this.format({ ...options, minimumFractionDigits: 0, maximumFractionDigits: 1 });
    return byPlural(this.examples, (example) => templateOf(format.formatToParts(options.notation && +example >= 1000 ? 7 : +example)));
  }

  addCurrencies(): void {
    const bodies = new Map<string, number>();
    const bodyOf = (likeness: string, add: (name: string, currencySign: "standard" | "accounting") => void): number => {
      if (!bodies.has(likeness)) {
        const row = bodies.set(likeness, bodies.size).size - 1;
        for (const currencySign of ["standard", "accounting"] as const) add(`${currencySign} ${row}`, currencySign);
      }
      return bodies.get(likeness)!;
    };
    const separatorsOf = (parts: Part[]): string => joined(parts.filter(({ type }) => type === "group" || type === "decimal"));

    for (const currency of new Set([...Intl.supportedValuesOf("currency"), "XXX", UNKNOWN_CURRENCY])) {
      const money = (currencyDisplay: Options["currencyDisplay"]): Options => ({ style: "currency", currency, currencyDisplay });
      const partsOf = (options: Options): Part[] => this.format({ ...options, minimumFractionDigits: 1 }).formatToParts(-1234567);
      const withSymbol = (options: Options): [string, number] => {
        const parts = partsOf(options);
        const symbol = parts.find(({ type }) => type === "currency")?.value ?? "";
        // Letters are kept apart from digits, and signs are not.
        const likeness = [templateOf(parts, symbol), templateOf(partsOf({ ...options, currencySign: "accounting" }), symbol), separatorsOf(parts), /^[\p{S}\p{Z}]/u.test(symbol), /[\p{S}\p{Z}]$/u.test(symbol)].join();
        return [symbol, bodyOf(likeness, (name, currencySign) => this.addBody(name, { ...options, currencySign }, symbol))];
      };
      const named = money("name");
      this.rows[`currency ${currency}`] = {
        digits: this.format(named).resolvedOptions().maximumFractionDigits!,
        symbol: withSymbol(money("symbol")),
        narrowSymbol: withSymbol(money("narrowSymbol")),
        code: withSymbol(money("code")),
        name: [this.names(named), bodyOf(separatorsOf(partsOf(named)), (name) => this.addBody(name, {}, undefined, named))],
      } satisfies Currency;
    }
  }

  addUnits(units: readonly string[]): void {
    for (const unit of units.filter((unit) => accepts(() => this.format({ style: "unit", unit })))) {
      for (const unitDisplay of UNIT_DISPLAYS) this.rows[`unit ${unit} ${unitDisplay}`] = this.names({ style: "unit", unit, unitDisplay });
    }
  }
}
