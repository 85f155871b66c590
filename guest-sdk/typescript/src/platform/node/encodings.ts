// The encodings of a Buffer. The engine has UTF-8, Base64 and hex as compiled code.

import { utf8 } from "#codec";
import { fromCodes, lenientText } from "../web/utf8.js";
import { coded } from "./errors.js";

export interface Encoding {
  readonly name: string;
  bytes(text: string): Uint8Array;
  text(bytes: Uint8Array): string;
}

/** What the engine has beyond the types of ES2024. */
interface Native {
  fromBase64(text: string): Uint8Array;
  fromHex(text: string): Uint8Array;
  prototype: { toBase64(options?: object): string; toHex(): string };
}

const native = Uint8Array as unknown as Native;

function withUnits<A extends Uint8Array | Uint16Array>(units: A, text: string): A {
  for (let at = 0; at < text.length; at++) units[at] = text.charCodeAt(at);
  return units;
}

const latin1 = (text: string): Uint8Array => withUnits(new Uint8Array(text.length), text);

/** Node.js takes both alphabets, skips other characters, and stops at the first `=`. */
function fromBase64(text: string): Uint8Array {
  try {
    return native.fromBase64(text);
  } catch {
    const digits = text.split("=", 1)[0]!.replaceAll("-", "+").replaceAll("_", "/").replace(/[^A-Za-z0-9+/]+/g, "");
    return native.fromBase64(digits.length % 4 === 1 ? digits.slice(0, -1) : digits);
  }
}

/** Node.js stops at the first pair that is not hex. */
function fromHex(text: string): Uint8Array {
  const end = text.search(/[^0-9a-fA-F]/);
  return native.fromHex(text.slice(0, (end < 0 ? text.length : end) & ~1));
}

const ENCODINGS: readonly Encoding[] = [
  { name: "utf8", bytes: utf8, text: lenientText },
  { name: "hex", bytes: fromHex, text: (bytes) => native.prototype.toHex.call(bytes) },
  { name: "base64", bytes: fromBase64, text: (bytes) => native.prototype.toBase64.call(bytes) },
  { name: "base64url", bytes: fromBase64, text: (bytes) => native.prototype.toBase64.call(bytes, { alphabet: "base64url", omitPadding: true }) },
  { name: "latin1", bytes: latin1, text: fromCodes },
  { name: "ascii", bytes: latin1, text: (bytes) => fromCodes(bytes.map((byte) => byte & 127)) },
  {
    name: "utf16le",
    bytes: (text) => new Uint8Array(withUnits(new Uint16Array(text.length), text).buffer),
    text: (bytes) => fromCodes(new Uint16Array(new Uint8Array(bytes).buffer, 0, bytes.length >> 1)),
  },
];

const ALIASES = new Map([["utf-8", "utf8"], ["binary", "latin1"], ["ucs2", "utf16le"], ["ucs-2", "utf16le"], ["utf-16le", "utf16le"]]);

export function findEncoding(given: unknown): Encoding | undefined {
  const name = String(given).toLowerCase();
  const wanted = ALIASES.get(name) ?? name;
  return ENCODINGS.find((encoding) => encoding.name === wanted);
}

export function encodingOf(given: unknown): Encoding {
  const found = given === undefined ? ENCODINGS[0] : findEncoding(given);
  if (!found) throw coded(TypeError, "ERR_UNKNOWN_ENCODING", `Unknown encoding: ${String(given)}`);
  return found;
}
