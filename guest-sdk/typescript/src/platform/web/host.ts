// The host of a URL. The crate `url` parses addresses and international names.

import { textOf } from "#codec";
import { call } from "../libraries/text.js";
import { percentEncoded, SETS } from "./percent.js";

const PLAIN = /^[\w.-]+$/;
const ENDS_IN_NUMBER = /(^|\.)(\d+|0x[\da-f]*)\.?$/i;

/** Empty if it is invalid. */
export function domainToASCII(domain: string): string {
  return PLAIN.test(domain) && !ENDS_IN_NUMBER.test(domain) ? domain.toLowerCase() : textOf(call("host", domain))!;
}

/** Empty if it is invalid. */
export function domainToUnicode(domain: string): string {
  return textOf(call("unicode", domain))!;
}

/** Undefined if it is invalid. */
export function parseHost(text: string, isSpecial: boolean): string | undefined {
  if (isSpecial || text.startsWith("[")) return domainToASCII(text) || undefined;
  return /[\0\t\n\r #/:<>?@[\\\]^|]/.test(text) ? undefined : percentEncoded(text, SETS.control);
}
