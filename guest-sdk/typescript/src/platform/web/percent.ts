// Percent-encoding, and the format application/x-www-form-urlencoded.

import { utf8 } from "#codec";
import type { Pair } from "./pairs.js";

/** The percent-encode sets of the URL Standard. */
export const SETS = {
  control: /[^ -~]/gu,
  fragment: /[^!-~]|["<>`]/gu,
  query: /[^!-~]|["#<>]/gu,
  specialQuery: /[^!-~]|["#<>']/gu,
  path: /[^!-~]|["#<>?^`{}]/gu,
  userinfo: /[^\w!$%&'()*+,.~-]/gu,
  form: /[^\w*. -]/gu,
};

function escaped(character: string): string {
  const code = character.charCodeAt(0);
  return code < 0x80 ? `%${code.toString(16).toUpperCase().padStart(2, "0")}` : encodeURIComponent(character);
}

/** The text must be well formed. */
export function percentEncoded(text: string, set: RegExp): string {
  return text.replace(set, escaped);
}

function digit(code = 0): number {
  const letter = code | 0x20;
  return code >= 0x30 && code <= 0x39 ? code - 0x30 : letter >= 0x61 && letter <= 0x66 ? letter - 0x57 : NaN;
}

/** A percent sign without two digits stays. */
export function percentDecoded(text: string): Uint8Array {
  const bytes = utf8(text);
  let length = 0;
  for (let at = 0; at < bytes.length; at++) {
    const value = bytes[at] === 0x25 ? digit(bytes[at + 1]) * 16 + digit(bytes[at + 2]) : NaN;
    bytes[length++] = value >= 0 ? value : bytes[at]!;
    if (value >= 0) at += 2;
  }
  return bytes.subarray(0, length);
}

export function formText(pairs: readonly Pair[]): string {
  const entries = pairs.map(([name, value]) => `${percentEncoded(name, SETS.form)}=${percentEncoded(value, SETS.form)}`);
  return entries.join("&").replaceAll(" ", "+");
}
