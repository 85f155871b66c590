// What `build/locales.ts` has put into the module.

import { built } from "../../guest/engine.js";
import { find } from "./table.js";

export type PluralRule = (number: string, exponent: number) => string;

export interface LocaleData {
  /** By names like `dates/de/gregory/latn`. */
  tables: Record<string, string>;
  /** The cardinal and the ordinal rule of each locale. */
  plurals: Record<string, [PluralRule, PluralRule]>;
  /** The build's options that some code names. Only their data is there. */
  options: string[];
  /** The name of the library, if the module has it. */
  zones?: `stead:library/${string}`;
}

export const data = (built as unknown as { intl: LocaleData }).intl;

/** Reads the rows of a table. Undefined stands for a row that is not there. */
export type Table = <T>(key: string) => T | undefined;

/** The build looks for the strings that begin with `stead:intl/`, and makes only those kinds of table. */
export function table(kind: `stead:intl/${string}`, ...path: string[]): Table | undefined {
  const text = data.tables[[kind.slice(kind.indexOf("/") + 1), ...path].join("/")];
  return text === undefined ? undefined : (key) => find(text, key);
}

export function needOption(option: string): void {
  if (data.options.includes(option)) return;
  throw new RangeError(`the build has left out the data for ${option}, because no code names it; add it to package.json: "stead": { "intl": ["${option}"] }`);
}
