// `toLocaleUpperCase` and `toLocaleLowerCase`. Unicode has special rules for four languages, which need no data.

import { define } from "./namespace.js";
import { parseTag, tagsOf } from "./tag.js";

const DOT = "\u0307";
/** The usual marks above a letter, and those that may come between it and them. */
const ABOVE = "[\\u0300-\\u0314\\u033d-\\u0344\\u0346\\u034a-\\u034c]";
const OTHER_MARKS = "[\\u0315-\\u033c\\u0345\\u0347-\\u0349]*";

function upper(text: string, language: string): string {
  if (language === "tr" || language === "az") return text.replaceAll("i", "İ").toUpperCase();
  if (language === "lt") return text.replace(new RegExp(`(\\p{Soft_Dotted}${OTHER_MARKS})${DOT}`, "gu"), "$1").toUpperCase();
  return language === "el" ? greekUpper(text) : text.toUpperCase();
}

/** Capitals lose their accents. A diaeresis then keeps two vowels apart that an accent did, and the word ή keeps its accent. */
function greekUpper(text: string): string {
  if (/[\u1f00-\u1fff]/.test(text)) throw new RangeError("a function cannot write polytonic Greek in the capitals of the locale el; use toUpperCase");
  return text.replace(/[\p{L}\p{M}]+/gu, (word) => {
    if (/^[ήΉ]$/.test(word)) return "Ή";
    const bare = (letters: string): string =>
      letters.normalize("NFD").replace(/([αεηιουω]\u0301[ιυ])(?!\u0308)/gi, "$1\u0308").replaceAll("\u0301", "").toUpperCase().normalize("NFC");
    return word.replace(/(\p{Script=Greek}\p{M}*)+/gu, bare);
  }).toUpperCase();
}

function lower(text: string, language: string): string {
  if (language === "tr" || language === "az") {
    return text.replace(new RegExp(`I(${OTHER_MARKS})${DOT}`, "g"), "i$1").replaceAll("İ", "i").replaceAll("I", "ı").toLowerCase();
  }
  if (language !== "lt") return text.toLowerCase();
  const decomposed = text.replace(/[ÌÍĨ]/g, (letter) => letter.normalize("NFD"));
  return decomposed.replace(new RegExp(`[IJĮ](?=${OTHER_MARKS}${ABOVE})`, "g"), `$&${DOT}`).toLowerCase();
}

for (const [name, change] of Object.entries({ toLocaleUpperCase: upper, toLocaleLowerCase: lower })) {
  define(String.prototype, name, function (this: string, locales?: unknown): string {
    const text = String.prototype.concat.call(this);
    return change(text, tagsOf(locales).map(parseTag)[0]?.base.split("-")[0] ?? "en");
  });
}
