// The encodings that need no tables, and the place where `legacy-encodings.ts` adds the others.

import { textOf } from "#codec";
import { joined } from "./idl.js";
import { fromCodes, lenientText, unfinished } from "./utf8.js";

/** Decodes the parts of one text. Null if a part is invalid and that is fatal. A byte order mark stays. */
export type Decode = (bytes: Uint8Array, isLast: boolean) => string | null;

export interface Encoding {
  readonly name: string;
  begin(isFatal: boolean): Decode;
}

/** Keeps the bytes of a character that is cut off for the next part. */
function inParts(cutOff: (bytes: Uint8Array) => number, decode: (bytes: Uint8Array) => string | null): Decode {
  let kept: Uint8Array | undefined;
  return (part, isLast) => {
    const bytes = kept ? joined([kept, part]) : part;
    const count = isLast ? 0 : cutOff(bytes);
    kept = count > 0 ? bytes.slice(-count) : undefined;
    return decode(count > 0 ? bytes.subarray(0, -count) : bytes);
  };
}

const UTF_8: Encoding = { name: "utf-8", begin: (isFatal) => inParts(unfinished, isFatal ? textOf : lenientText) };

function utf16(name: string, high: 0 | 1): Encoding {
  const cutOff = (bytes: Uint8Array) => {
    const odd = bytes.length % 2;
    const endsInLead = ((bytes[bytes.length - odd - 2 + high] ?? 0) & 0xfc) === 0xd8;
    return endsInLead ? odd + 2 : odd;
  };
  const decode = (bytes: Uint8Array, isFatal: boolean) => {
    const count = cutOff(bytes);
    const units = new Uint16Array((bytes.length - count) / 2);
    for (let at = 0; at < units.length; at++) units[at] = (bytes[2 * at + high]! << 8) | bytes[2 * at + 1 - high]!;
    const text = fromCodes(units);
    if (count === 0 && text.isWellFormed()) return text;
    return isFatal ? null : text.toWellFormed() + (count > 0 ? "\ufffd" : "");
  };
  return { name, begin: (isFatal) => inParts(cutOff, (bytes) => decode(bytes, isFatal)) };
}

const FROM_0X80 = "€\x81‚ƒ„…†‡ˆ‰Š‹Œ\x8dŽ\x8f\x90‘’“”•–—˜™š›œ\x9džŸ";
const WINDOWS_1252: Encoding = {
  name: "windows-1252",
  begin: () => (bytes) => fromCodes(bytes).replace(/[\x80-\x9f]/g, (code) => FROM_0X80[code.charCodeAt(0) - 0x80]!),
};

const BY_LABELS: readonly [RegExp, Encoding][] = [
  [/^(utf-?8|unicode-1-1-utf-8|unicode11utf8|(x-)?unicode20utf8)$/i, UTF_8],
  [/^(utf-16(le)?|(cs)?unicode|unicodefeff|(iso-10646-)?ucs-2)$/i, utf16("utf-16le", 1)],
  [/^(utf-16be|unicodefffe)$/i, utf16("utf-16be", 0)],
  [/^(windows-1252|(x-)?cp1252|(us-)?ascii|ansi_x3\.4-1968|(cp|ibm)819|(csiso)?latin1|l1|iso[-_]?8859-1|iso88591|iso_8859-1:1987|iso-ir-100)$/i, WINDOWS_1252],
];

export const legacy: { find?: (label: string) => Encoding | undefined } = {};

export function encodingOf(label: string): Encoding | undefined {
  if (label === "utf-8") return UTF_8;
  const trimmed = label.replace(/^[\t\n\f\r ]+|[\t\n\f\r ]+$/g, "");
  return BY_LABELS.find(([labels]) => labels.test(trimmed))?.[1] ?? legacy.find?.(trimmed);
}
