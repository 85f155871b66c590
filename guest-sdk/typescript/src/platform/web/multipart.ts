// The format multipart/form-data, in both directions.

import { utf8 } from "#codec";
import { engine } from "../../guest/engine.js";
import { fromBase64 } from "./base64.js";
import { contentsOf, fileWith } from "./blob.js";
import { entriesOf, type Entry, type FormData, formWith } from "./form-data.js";
import { joined } from "./idl.js";
import { trimmed } from "./mime.js";
import { percentDecoded } from "./percent.js";
import { fromCodes, lenientText } from "./utf8.js";

const withCrLf = (text: string) => text.replace(/\r\n?|\n/g, "\r\n");
const quoted = (name: string) => `"${name.replace(/[\r\n"]/g, encodeURIComponent)}"`;
const latin1 = (text: string) => Uint8Array.from(text, (character) => character.charCodeAt(0));

const EMPTY_LINE = latin1("\r\n\r\n");
const BARE_EMPTY_LINE = latin1("\n\n");
const DASH = 0x2d;
const CR = 0x0d;
const LF = 0x0a;
/** The head of a part as browsers write it, if nothing in it is escaped. */
const PLAIN_HEAD = /^Content-Disposition: form-data; name="([^"%\\\r\n]*)"(?:; filename="([^"%\\\r\n]*)")?(?:\r\nContent-Type: ([!-~]+))?$/;
/** Go escapes quotes and backslashes with a backslash. Browsers do not, so a value of theirs may end with one. */
const PARAMETER = /;\s*([\w*-]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"(?=\s*(?:;|$))|"([^"]*)"|([^;\s]*))/g;

/** The body, and its content type. */
export function toMultipart(form: FormData): [Uint8Array, string] {
  const parts = entriesOf(form).map(([name, value]): [Uint8Array, Uint8Array] => {
    const disposition = `Content-Disposition: form-data; name=${quoted(withCrLf(name))}`;
    if (typeof value === "string") return [utf8(`${disposition}\r\n\r\n`), utf8(withCrLf(value))];
    return [utf8(`${disposition}; filename=${quoted(value.name)}\r\nContent-Type: ${value.type || "application/octet-stream"}\r\n\r\n`), contentsOf(value)];
  });
  // Math.random can be predicted, so a value could hold the boundary on purpose.
  let boundary: string;
  do boundary = `stead-form-${Math.random().toFixed(16).slice(2)}`;
  while (parts.some(([, contents]) => engine.indexOfBytes(contents, utf8(boundary), 0) >= 0));
  const [opening, lineEnd] = [utf8(`--${boundary}\r\n`), utf8("\r\n")];
  const body = joined([...parts.flatMap((part) => [opening, ...part, lineEnd]), utf8(`--${boundary}--\r\n`)]);
  return [body, `multipart/form-data; boundary=${boundary}`];
}

function malformed(reason: string): never {
  throw new TypeError(`Failed to parse body as FormData: ${reason}`);
}

export function fromMultipart(bytes: Uint8Array, boundary: string | undefined): FormData {
  if (!boundary) malformed("its content type has no boundary");
  const entries: Entry[] = [];
  const first = engine.indexOfBytes(bytes, latin1(`--${boundary}`), 0);
  if (first < 0) malformed("the boundary does not occur");
  let at = first + boundary.length + 2;
  // As in workerd, the lines of a form may end without a carriage return.
  const isBare = bytes[at] === LF;
  const lineEnd = isBare ? "\n" : "\r\n";
  const emptyLine = isBare ? BARE_EMPTY_LINE : EMPTY_LINE;
  const delimiter = latin1(`${lineEnd}--${boundary}`);
  while (bytes[at] !== DASH || bytes[at + 1] !== DASH) {
    const end = engine.indexOfBytes(bytes, delimiter, at);
    const headEnd = engine.indexOfBytes(bytes, emptyLine, at);
    const endsLine = isBare ? bytes[at] === LF : bytes[at] === CR && bytes[at + 1] === LF;
    if (!endsLine || headEnd < 0 || end < headEnd + lineEnd.length) malformed("a part is cut off");
    const head = lenientText(bytes.subarray(at + lineEnd.length, headEnd));
    const contents = bytes.subarray(headEnd + emptyLine.length, end);
    const plain = PLAIN_HEAD.exec(head);
    entries.push(plain ? entryOf(plain[1]!, contents, plain[2], plain[3]) : parsePart(head, contents));
    at = end + delimiter.length;
  }
  return formWith(entries);
}

function entryOf(name: string, contents: Uint8Array, filename: string | undefined, type = "text/plain"): Entry {
  // A view would keep the whole body in memory.
  return [name, filename === undefined ? lenientText(contents) : fileWith(contents.slice(), filename, type)];
}

function parsePart(head: string, raw: Uint8Array): Entry {
  const headers = new Map<string, string>();
  for (const line of head.split(/\r?\n/)) {
    const colon = line.indexOf(":");
    if (colon < 0) malformed("a part has an invalid header");
    headers.set(trimmed(line.slice(0, colon)).toLowerCase(), trimmed(line.slice(colon + 1)));
  }
  const disposition = headers.get("content-disposition") ?? "";
  const parameters = new Map<string, string>();
  for (const [, key, escaped, literal, plain] of disposition.matchAll(PARAMETER)) {
    const inQuotes = escaped?.replace(/\\(["\\])/g, "$1") ?? literal;
    parameters.set(key!.toLowerCase(), inQuotes?.replace(/%(0A|0D|22)/gi, decodeURIComponent) ?? plain!);
  }
  const name = parameters.get("name");
  if (name === undefined || !/^form-data\s*;/i.test(disposition)) malformed("a part has no name");
  const extended = /^utf-8'[^']*'(.*)/i.exec(parameters.get("filename*") ?? "")?.[1];
  const filename = extended === undefined ? parameters.get("filename") : lenientText(percentDecoded(extended));
  const contents = headers.get("content-transfer-encoding")?.toLowerCase() === "base64" ? fromBase64(fromCodes(raw)) : raw;
  if (!contents) malformed("a part has invalid base64");
  return entryOf(name, contents, filename, headers.get("content-type"));
}
