// UTF-8 that may be damaged or cut off.

import { utf8 } from "#codec";

export { lenientText } from "#codec";

/** The bytes of the character that begins with this one; 0 if none does. */
function lengthOf(lead: number): number {
  return lead < 0x80 ? 1 : lead < 0xc2 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : lead < 0xf5 ? 4 : 0;
}

/** How many bytes from `at` on belong to one character, whole or not. */
function spanAt(bytes: Uint8Array, at: number): number {
  const lead = bytes[at]!;
  const length = Math.min(lengthOf(lead), bytes.length - at);
  // These bounds exclude overlong forms, surrogates, and what is beyond U+10FFFF.
  let least = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80;
  let most = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf;
  let span = 1;
  for (; span < length && bytes[at + span]! >= least && bytes[at + span]! <= most; span++) {
    least = 0x80;
    most = 0xbf;
  }
  return span;
}

/** How many bytes at the end begin a character that more bytes could complete. */
export function unfinished(bytes: Uint8Array): number {
  for (let count = 1; count <= Math.min(3, bytes.length); count++) {
    const at = bytes.length - count;
    if (lengthOf(bytes[at]!) > count && spanAt(bytes, at) === count) return count;
  }
  return 0;
}

export function withoutMark(text: string): string {
  return text.charCodeAt(0) === 0xfeff ? text.slice(1) : text;
}

/** A header's value with one character for each byte. As in workerd, a value beyond Latin-1 is sent as UTF-8. */
export function headerBytes(value: string): string {
  return /[\u0100-\uffff]/.test(value) ? fromCodes(utf8(value)) : value;
}

/** A character for each code. */
export function fromCodes(codes: Uint8Array | Uint16Array): string {
  const STEP = 8192;
  let text = "";
  for (let at = 0; at < codes.length; at += STEP) text += Reflect.apply(String.fromCharCode, null, codes.subarray(at, at + STEP));
  return text;
}
