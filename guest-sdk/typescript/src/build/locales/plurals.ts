// Finds a number for each plural category of a locale, for which Node.js can be asked.

import * as cardinals from "make-plural/cardinals";
import type { PluralRule } from "../../platform/intl/data.js";
import type { Plurals } from "../../platform/intl/number-template.js";

/** The rules of make-plural refer to nothing outside of them, so their source can go into a module. */
export function ruleOf(rules: object, id: string): PluralRule {
  const { language, region } = new Intl.Locale(id);
  const rule = (name: string): PluralRule | undefined => Reflect.get(rules, name);
  return rule(`${language}_${region}`) ?? rule(language) ?? (() => "other");
}

/** By category, with `digits` before the point if that is given. */
export function examplesOf(id: string, digits?: number): Record<string, string> {
  const rule = ruleOf(cardinals, id);
  const least = 10 ** ((digits ?? 1) - 1);
  const wholes = Array.from({ length: 120 }, (_, at) => least + at + 1).filter((whole) => !digits || whole < least * 10);
  // Exactly one may have a word of its own, so it comes last.
  const numbers = [...wholes, least + 0.5, least + 0.1, least + 1.1, least, ...(digits ? [] : [0, 0.5, 1e6])];
  const examples: Record<string, string> = {};
  for (const number of numbers) examples[rule(`${number}`, 0)] ??= `${number}`;
  return examples;
}

export function byPlural<T>(examples: Record<string, string>, read: (example: string) => T): Plurals<T> {
  const forms = Object.entries(examples).map(([category, example]) => [category, read(example)] as const);
  const other = (forms.find(([category]) => category === "other") ?? forms[0]!)[1];
  return { ...Object.fromEntries(forms.filter(([, form]) => form !== other)), other };
}
