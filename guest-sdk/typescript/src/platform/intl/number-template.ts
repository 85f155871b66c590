// What stands around the digits of a number. The build derives it from what Node.js writes.
//
// A template is its parts with `|` between them, each the letter of its type and its text. `#` stands for the number, and a
// currency without text for the symbol.

import type { Part } from "./parts.js";

export const PART_TYPES: Record<string, string> = {
  "#": "number", l: "literal", "-": "minusSign", "+": "plusSign", "~": "approximatelySign", "%": "percentSign",
  c: "currency", u: "unit", k: "compact", e: "exponentSeparator", m: "exponentMinusSign",
};

export function partsOf(template: string, currency = ""): Part[] {
  return template.split("|").map((part) => ({ type: PART_TYPES[part[0]!]!, value: part === "c" ? currency : part.slice(1) }));
}

export function around(outer: readonly Part[], inner: readonly Part[]): Part[] {
  return outer.flatMap((part) => (part.type === "number" ? inner : part));
}

/** By plural category. One that is left out is like `other`. */
export type Plurals<T> = { other: T } & Record<string, T>;

/** The templates without a sign, with a minus and with a plus; then the same three for an approximate number. */
export type Signs = string[];

/** How one style writes numbers, in a row like `body percent`. Numbers here are rows like `signs 4`. */
export interface Body {
  decimal: string;
  group: string;
  /** The counts of digits in the last group, and in the others. */
  sizes: [number, number];
  finite: number;
  /** Currencies keep less distance from what is no digit. */
  special: number;
}

/** For each magnitude: by how many places the number is shifted, and its rows of signs. The category `1` is for exactly one. */
export type Compact = [shift: number, signs: Plurals<number>][];

/** A row like `currency EUR`. Each display has a symbol, and a body that is shared with other currencies. */
export interface Currency {
  digits: number;
  symbol: [string, number];
  narrowSymbol: [string, number];
  code: [string, number];
  name: [Plurals<string>, number];
}

/** Stands for the currencies that the locale does not know. */
export const UNKNOWN_CURRENCY = "ZZZ";

/** The row `locale` of a table `numbers`. */
export interface NumberLocale {
  digits: string[];
  nan: string;
  infinity: string;
  /** The least count of digits before the last group. */
  grouping: number;
  /** The templates between the number and a positive or a negative exponent. */
  exponents: [string, string];
  /** Between the ends of a range. */
  dash: string;
}
