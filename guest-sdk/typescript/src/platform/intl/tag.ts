// The syntax of language tags.

export const DEFAULT_LOCALE = "en-US";

const TAG = new RegExp(
  "^((?:[a-z]{2,3}|[a-z]{5,8})(?:-[a-z]{4})?(?:-[a-z]{2}|-\\d{3})?(?:-[a-z\\d]{5,8}|-\\d[a-z\\d]{3})*)" +
    "((?:-[a-wyz\\d](?:-[a-z\\d]{2,8})+)*)(?:-x(?:-[a-z\\d]{1,8})+)?$",
);

export interface Tag {
  /** Without extensions, such as `zh-Hant-TW`. */
  base: string;
  /** Those of the extension `u`. A key without a value has "true". */
  keywords: Record<string, string>;
}

export function parseTag(tag: string): Tag {
  const [, base, extensions] = TAG.exec(tag.toLowerCase()) ?? [];
  if (base === undefined) throw new RangeError(`"${tag}" is no valid locale; write it like "en-GB"`);
  const keywords: Record<string, string> = {};
  const unicode = /-u((?:-\w{2,8})+)/.exec(extensions!)?.[1] ?? "";
  for (const [, key, value] of unicode.matchAll(/-(\w\w)\b((?:-\w{3,8})*)/g)) keywords[key!] ??= value!.slice(1) || "true";
  const cased = base.replace(/-([a-z]{2}|[a-z]{4})\b/g, (part) => (part.length === 3 ? part.toUpperCase() : part.slice(0, 2).toUpperCase() + part.slice(2)));
  return { base: cased, keywords };
}

export function withKeywords(base: string, keywords: Record<string, string | undefined>): string {
  const keys = Object.keys(keywords).filter((key) => keywords[key] !== undefined);
  const written = keys.sort().map((key) => (keywords[key] === "true" ? `-${key}` : `-${key}-${keywords[key]}`));
  return keys.length > 0 ? `${base}-u${written.join("")}` : base;
}

/** The argument `locales`, as strings. */
export function tagsOf(locales: unknown): string[] {
  if (locales === undefined) return [];
  if (locales === null) throw new TypeError("the locales are null");
  if (typeof locales === "string" || Object.prototype.toString.call(locales) === "[object Intl.Locale]") return [`${locales}`];
  const tags: string[] = [];
  Array.prototype.forEach.call(locales, (tag: unknown) => {
    if (typeof tag !== "string" && Object(tag) !== tag) throw new TypeError(`a locale is a string, not ${String(tag)}`);
    tags.push(`${tag}`);
  });
  return tags;
}
