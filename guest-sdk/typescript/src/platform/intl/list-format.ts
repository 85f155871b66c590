// `Intl.ListFormat`

import { table } from "./data.js";
import { readMatcher, Requested, supportedLocalesOf } from "./locales.js";
import { addService, define } from "./namespace.js";
import { choice, type Options, strictOptionsOf } from "./options.js";
import { joined, merged, type Part } from "./parts.js";

/** A row like `conjunction long`: the texts before, between and after the items of a list of two, and of a list of four. */
export type ListTexts = [two: string[], four: string[]];

class ListFormat {
  readonly #resolved: { locale: string; type: string; style: string };
  readonly #texts: ListTexts;

  constructor(locales?: unknown, given?: unknown) {
    const requested = new Requested(locales);
    const options = strictOptionsOf(given);
    readMatcher(options);
    const type = choice(options, "type", ["conjunction", "disjunction", "unit"]) ?? "conjunction";
    const style = choice(options, "style", ["long", "short", "narrow"]) ?? "long";
    this.#resolved = { locale: requested.resolved("ListFormat"), type, style };
    this.#texts = table("stead:intl/lists", requested.contained.id)!<ListTexts>(`${type} ${style}`)!;
  }

  format(list?: Iterable<unknown>): string {
    return joined(this.#parts(list));
  }

  formatToParts(list?: Iterable<unknown>): Part[] {
    return this.#parts(list);
  }

  resolvedOptions(): Options {
    return { ...this.#resolved };
  }

  #parts(list: Iterable<unknown> = []): Part[] {
    const items = [...list].map((value) => {
      if (typeof value !== "string") throw new TypeError(`a list has strings, not ${String(value)}`);
      return value;
    });
    const texts = items.length < 2 ? [] : this.#texts[items.length === 2 ? 0 : 1];
    const literal = (value = ""): Part => ({ type: "literal", value });
    const parts = items.flatMap((value, at) => {
      const before = at > 0 && at === items.length - 1 ? conjunction(texts.at(-2)!, value, this.#resolved.locale) : texts[Math.min(at, 2)];
      return [literal(before), { type: "element", value }];
    });
    return merged([...parts, literal(texts.at(-1))].filter(({ value }) => value));
  }
}

/** In Spanish and Hebrew it depends on the word that follows. */
function conjunction(usual: string, next: string, locale: string): string {
  if (/^he\b/.test(locale) && usual.endsWith("ו") && /^\P{Script=Hebrew}/u.test(next)) return `${usual}-`;
  if (!/^es\b/.test(locale)) return usual;
  if (usual === " y " && /^(i|hi(?![ae]))/i.test(next)) return " e ";
  return usual === " o " && /^(h?o|8|11( |$))/i.test(next) ? " u " : usual;
}

define(ListFormat, "supportedLocalesOf", supportedLocalesOf);
addService("ListFormat", ListFormat);
