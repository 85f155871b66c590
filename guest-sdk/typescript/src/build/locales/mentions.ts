// Finds the locales and the options of `Intl` that a project lists, or that its code and its packages name.
//
// It finds `toLocaleString("de")`, `{ locale: "de" }`, and up to 16 other strings that look like `"fr-CH"`. The data
// for `timeZone`, `timeZoneName`, `timeStyle`, `shortGeneric`, `dayPeriod`, `formatRange`, `currency`, `unit`,
// `compact` and units such as `byte-per-second` are included only if the name occurs in the code or under `intl` in
// package.json. The offsets of time zones and the sort order come from the SDK, and may be newer than those of Node.js.
// Patterns and names come from the Node.js that runs the build.

import { join } from "node:path";
import type { AnyNode } from "acorn";
import { readText } from "../../text-file.js";
import type { Bundle } from "../bundle.js";
import { Failure } from "../failure.js";
import type { Project } from "../project.js";
import { PLATFORM_OWNER, type Sources } from "../sources.js";
import { ends, PieceResults } from "../syntax.js";

/** The words that bring in data, and the options that each stands for. */
const OPTIONS = new Map([
  ...["timeZone", "timeZoneName", "timeStyle", "dayPeriod", "formatRange", "currency", "unit", "compact"].map((word): [string, string[]] => [word, [word]]),
  ...["shortGeneric", "longGeneric"].map((word): [string, string[]] => [word, ["shortGeneric", "longGeneric", "timeZoneName"]]),
  ["formatRangeToParts", ["formatRange"]],
]);
const COMPOUND_UNIT = /^[a-z-]+-per-[a-z-]+$/;
const DISPLAY_NAME = /^(language|script|currency|calendar) [\w-]+$/;

/** Such a string is hardly anything but a locale. */
const WITH_REGION = /^[a-z]{2,3}-([A-Z][a-z]{3}(-[A-Z]{2})?|[A-Z]{2}|419|001|150|u-\w\w-\w+)(-u(-\w+)+)?$/;
/** More of those are a list for some other purpose. */
const MOST_LOOSE_TAGS = 16;
const TAKES_LOCALE = /^(toLocale(Date|Time)?String|localeCompare|(DateTime|Number|RelativeTime|List)Format|Collator|PluralRules|DisplayNames|Segmenter)$/;
const ISO_CALENDAR = "iso8601";

export interface Mentions {
  /** The tags in package.json. */
  listed: string[];
  /** Strings of the code that may be tags. */
  found: string[];
  options: string[];
  /** The values of these options in the project's own code. */
  calendars: string[];
  numberingSystems: string[];
  /** Packages for dates ask for the offsets of zones in this calendar. */
  hasIsoCalendar: boolean;
}

type MentionKind = "word" | "loose" | "locale" | "calendar" | "numberingSystem";
type Mention = [kind: MentionKind, text: string];

const results = new PieceResults<Mention[]>();

export function mentionsOf(project: Project, { tree, sources }: Bundle): Mentions {
  const settings = JSON.parse(readText(join(project.dir, "package.json"))).stead ?? {};
  const words = new Set(listOf(settings, "intl", '["timeZone", "currency"]'));
  const unknown = [...words].find((word) => optionsOf(word).length === 0 && !DISPLAY_NAME.test(word));
  if (unknown !== undefined) throw new Failure(`package.json: "${unknown}" in "stead": { "intl" } is not one of ${[...OPTIONS.keys()].join(", ")}, a unit like "byte-per-second" or a name like "script Cher"`);
  const names = [...words].filter((word) => DISPLAY_NAME.test(word));

  const mentions = results.of(tree, (nodes) => mentionsIn(nodes, sources), (root) => sources.ownersWithin(root)).flat();
  const all = (wanted: MentionKind): string[] => [...new Set(mentions.flatMap(([kind, text]) => (kind === wanted ? [text] : [])))];
  for (const word of all("word")) words.add(word);
  const loose = all("loose");
  return {
    listed: listOf(settings, "locales", '["de", "fr-CH"]'),
    found: [...all("locale"), ...(loose.length <= MOST_LOOSE_TAGS ? loose : [])].sort(),
    options: [...new Set([...[...words].flatMap(optionsOf), ...names])].sort(),
    calendars: all("calendar").sort(),
    numberingSystems: all("numberingSystem").sort(),
    hasIsoCalendar: words.has(ISO_CALENDAR),
  };
}

function mentionsIn(nodes: readonly AnyNode[], sources: Sources): Mention[] {
  const mentions: Mention[] = [];
  for (const node of nodes) {
    const word = node.type === "Identifier" ? node.name : stringOf(node);
    const [name, values] = namedValues(node);
    const owner = word !== undefined || values.length > 0 ? sources.ownerOf(node) : undefined;
    if (owner === undefined || owner === PLATFORM_OWNER) continue;
    const isOwn = !owner.startsWith("the package ");
    if (word !== undefined && (word === ISO_CALENDAR || optionsOf(word).length > 0)) mentions.push(["word", word]);
    if (word !== undefined && isOwn && WITH_REGION.test(word)) mentions.push(["loose", word]);
    for (const value of values) {
      // A package may keep `Intl.DateTimeFormat` under another name.
      if (TAKES_LOCALE.test(name) || (node.type === "NewExpression" && WITH_REGION.test(value))) mentions.push(["locale", value]);
      else if (isOwn && ["locale", "defaultLocale", "setLocale"].includes(name)) mentions.push(["locale", value]);
      else if (isOwn && (name === "calendar" || name === "numberingSystem")) mentions.push([name, value]);
    }
  }
  return mentions;
}

function optionsOf(word: string): string[] {
  return OPTIONS.get(word) ?? (word.length < 60 && COMPOUND_UNIT.test(word) ? [word] : []);
}

function listOf(settings: Record<string, unknown>, key: string, example: string): string[] {
  const list = settings[key] ?? [];
  if (Array.isArray(list) && list.every((item) => typeof item === "string")) return list;
  throw new Failure(`package.json: "stead": { "${key}" } is not a list of strings, such as ${example}`);
}

function stringOf(node: AnyNode): string | undefined {
  return node.type === "Literal" && typeof node.value === "string" ? node.value : undefined;
}

/** The name of a function, a property or a variable, and the strings that it is given where a locale would stand. */
function namedValues(node: AnyNode): [name: string, values: string[]] {
  switch (node.type) {
    case "CallExpression":
    case "NewExpression":
      return [nameOf(node.callee), stringsIn(node.arguments[nameOf(node.callee) === "localeCompare" ? 1 : 0])];
    case "Property":
      return [nameOf(node.key), stringsIn(node.value)];
    case "VariableDeclarator":
      return [nameOf(node.id).toLowerCase(), stringsIn(node.init)];
    case "AssignmentExpression":
    case "AssignmentPattern":
      return [nameOf(node.left), stringsIn(node.right)];
    default:
      return ["", []];
  }
}

function nameOf(node: AnyNode): string {
  if (node.type === "MemberExpression") return nameOf(node.property);
  return node.type === "Identifier" ? node.name : "";
}

function stringsIn(node: AnyNode | null | undefined): string[] {
  if (!node) return [];
  return ends(node).flatMap((end) => (end.type === "ArrayExpression" ? end.elements.flatMap(stringsIn) : (stringOf(end) ?? [])));
}
