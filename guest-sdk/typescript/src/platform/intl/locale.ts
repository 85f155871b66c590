// `Intl.Locale` and `Intl.getCanonicalLocales`. They know every tag, but the customs only of the module's locales.

import { call } from "../libraries/intl.js";
import { table } from "./data.js";
import { containedOf } from "./locales.js";
import { addService, define, Intl } from "./namespace.js";
import { choice, flag, identifier, optionsOf, text } from "./options.js";
import { parseTag, type Tag, tagsOf, withKeywords } from "./tag.js";

/** Outdated values of keywords, which the library keeps. */
const RENAMED: Record<string, string> = { "-ca-islamicc": "-ca-islamic-civil", "-ca-ethiopic-amete-alem": "-ca-ethioaa", "-kn-yes": "-kn" };

function transform(operation: "canonicalize" | "maximize" | "minimize", tag: string): string {
  parseTag(tag);
  try {
    const result = String.fromCharCode(...call(operation, tag));
    return result.replace(new RegExp(`(${Object.keys(RENAMED).join("|")})\\b`, "g"), (old) => RENAMED[old]!);
  } catch (cause) {
    throw new RangeError(`"${tag}" is no valid locale`, { cause });
  }
}

const SUBTAGS = { language: /^([a-z]{2,3}|[a-z]{5,8})$/i, script: /^[a-z]{4}$/i, region: /^([a-z]{2}|\d{3})$/i };
const KEYS: Record<string, string> = { calendar: "ca", caseFirst: "kf", collation: "co", hourCycle: "hc", numberingSystem: "nu" };

function subtagsOf(base: string): Record<string, string | undefined> {
  return /^(?<language>\w+)(-(?<script>[A-Z][a-z]{3}))?(-(?<region>[A-Z]{2}|\d{3})\b)?(-(?<variants>.*))?$/.exec(base)!.groups!;
}

function withOptions(tag: string, given: unknown): string {
  const options = optionsOf(given);
  const { base, keywords } = parseTag(tag);
  const subtags = subtagsOf(base);
  const chosen = Object.entries(SUBTAGS).map(([name, form]) => {
    const value = text(options, name);
    if (value !== undefined && !form.test(value)) throw new RangeError(`the option ${name} is "${value}", which is no valid ${name}`);
    return value ?? subtags[name];
  });
  const settings = Object.entries({
    ca: identifier(options, "calendar"),
    co: identifier(options, "collation"),
    hc: choice(options, "hourCycle", ["h11", "h12", "h23", "h24"]),
    kf: choice(options, "caseFirst", ["upper", "lower", "false"]),
    kn: flag(options, "numeric")?.toString(),
    nu: identifier(options, "numberingSystem"),
  }).filter(([, value]) => value !== undefined);
  const changed = [...chosen, subtags["variants"]].filter(Boolean).join("-");
  const extensions = tag.slice(base.length);
  if (settings.length === 0) return changed + extensions;
  return withKeywords(changed, { ...keywords, ...Object.fromEntries(settings) }) + extensions.replace(/(?<!-x\b.*)-u(-\w{2,8})+/, "");
}

class Locale {
  readonly #text: string;
  readonly #tag: Tag;

  constructor(tag: unknown, options?: unknown) {
    if (typeof tag !== "string" && Object(tag) !== tag) throw new TypeError(`a locale is a string, not ${String(tag)}`);
    const canonical = transform("canonicalize", `${tag}`);
    this.#text = options === undefined ? canonical : transform("canonicalize", withOptions(canonical, options));
    this.#tag = parseTag(this.#text);
  }

  toString(): string {
    return this.#text;
  }

  maximize(): Locale {
    return new Locale(transform("maximize", this.#likely()));
  }

  minimize(): Locale {
    return new Locale(transform("minimize", this.#likely()));
  }

  /** The library has no likely subtags for a tag that says nothing. */
  #likely(): string {
    return this.#tag.base === "und" ? `en${this.#text.slice(3)}` : this.#text;
  }

  static {
    const getter = (name: string, read: (tag: Tag) => unknown): void => {
      const get = function (this: Locale): unknown {
        return read(this.#tag);
      };
      Object.defineProperty(this.prototype, name, { get, configurable: true });
    };
    for (const name of ["script", "region"]) getter(name, ({ base }) => subtagsOf(base)[name]);
    getter("language", ({ base }) => (/^und\b/.test(base) ? table("stead:intl/customs")!("language of und") : subtagsOf(base)["language"]));
    getter("baseName", ({ base }) => base);
    getter("numeric", ({ keywords }) => keywords["kn"] === "true");
    for (const [name, key] of Object.entries(KEYS)) getter(name, ({ keywords }) => keywords[key]);
    // Node.js had getters such as `weekInfo` first, and methods such as `getWeekInfo` later.
    for (const name of table("stead:intl/customs")!<string[]>("members")!) {
      if (!name.startsWith("get")) getter(name, (tag) => customOf(tag, name));
      else {
        define(this.prototype, name, function (this: Locale): unknown {
          return customOf(this.#tag, name[3]!.toLowerCase() + name.slice(4));
        });
      }
    }
  }
}

function customOf({ base, keywords }: Tag, name: string): unknown {
  const chosen = keywords[KEYS[name.slice(0, -1)]!];
  if (chosen !== undefined) return [chosen];
  const other = ["fw", "rg", "sd"].find((key) => keywords[key]) ?? (name === "weekInfo" && keywords["ca"] === "iso8601" ? "ca" : undefined);
  if (other) throw new RangeError(`a function has no ${name} for a locale with the keyword ${other}; leave that out`);
  return table("stead:intl/customs")!<Record<string, unknown>>(containedOf(base).canonical)![name];
}

addService("Locale", Locale);
define(Intl, "getCanonicalLocales", (locales: unknown): string[] => [...new Set(tagsOf(locales).map((tag) => transform("canonicalize", tag)))]);
