// The format multipart/form-data, in both directions.

import { utf8 } from "#codec";
import { fromBase64 } from "./base64.js";
import { contentsOf, File } from "./blob.js";
import { entriesOf, FormData } from "./form-data.js";
import { joined } from "./idl.js";
import { trimmed } from "./mime.js";
import { percentDecoded } from "./percent.js";
import { fromCodes, lenientText } from "./utf8.js";

const withCrLf = (text: string) => text.replace(/\r\n?|\n/g, "\r\n");
const quoted = (name: string) => `"${name.replace(/[\r\n"]/g, encodeURIComponent)}"`;

/** Makes a search for these bytes, which gives -1 if it finds none. It is Horspool's, so it skips most bytes of a large file. */
function searchFor(text: string): (bytes: Uint8Array, from: number) => number {
  const wanted = Uint8Array.from(text, (character) => character.charCodeAt(0));
  const last = wanted.length - 1;
  const skips = new Uint32Array(256).fill(wanted.length);
  for (let at = 0; at < last; at++) skips[wanted[at]!] = last - at;
  return (bytes, from) => {
    for (let at = from, end = bytes.length - last; at < end; at += skips[bytes[at + last]!]!) {
      let same = 0;
      while (same <= last && bytes[at + same] === wanted[same]) same++;
      if (same > last) return at;
    }
    return -1;
  };
}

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
  while (parts.some(([, contents]) => searchFor(boundary)(contents, 0) >= 0));
  const [opening, lineEnd] = [utf8(`--${boundary}\r\n`), utf8("\r\n")];
  const body = joined([...parts.flatMap((part) => [opening, ...part, lineEnd]), utf8(`--${boundary}--\r\n`)]);
  return [body, `multipart/form-data; boundary=${boundary}`];
}

function malformed(reason: string): never {
  throw new TypeError(`Failed to parse body as FormData: ${reason}`);
}

export function fromMultipart(bytes: Uint8Array, boundary: string | undefined): FormData {
  if (!boundary) malformed("its content type has no boundary");
  const [nextBoundary, nextEmptyLine] = [searchFor(`\r\n--${boundary}`), searchFor("\r\n\r\n")];
  const pairAt = (at: number) => fromCodes(bytes.subarray(at, at + 2));
  const form = new FormData();
  const first = searchFor(`--${boundary}`)(bytes, 0);
  if (first < 0) malformed("the boundary does not occur");
  for (let at = first + boundary.length + 2; pairAt(at) !== "--"; ) {
    const end = nextBoundary(bytes, at);
    const headEnd = nextEmptyLine(bytes, at);
    if (pairAt(at) !== "\r\n" || headEnd < 0 || end < headEnd + 2) malformed("a part is cut off");
    addPart(form, lenientText(bytes.subarray(at + 2, headEnd)), bytes.subarray(headEnd + 4, end));
    at = end + boundary.length + 4;
  }
  return form;
}

function addPart(form: FormData, head: string, raw: Uint8Array): void {
  const headers = new Map<string, string>();
  for (const line of head.split("\r\n")) {
    const colon = line.indexOf(":");
    if (colon < 0) malformed("a part has an invalid header");
    headers.set(trimmed(line.slice(0, colon)).toLowerCase(), trimmed(line.slice(colon + 1)));
  }
  const disposition = headers.get("content-disposition") ?? "";
  const parameters = new Map<string, string>();
  for (const [, key, inQuotes, plain] of disposition.matchAll(/;\s*([\w*-]+)=(?:"([^"]*)"|([^;\s]*))/g)) {
    parameters.set(key!.toLowerCase(), inQuotes?.replace(/%(0A|0D|22)/gi, decodeURIComponent) ?? plain!);
  }
  const name = parameters.get("name");
  if (name === undefined || !/^form-data\s*;/i.test(disposition)) malformed("a part has no name");
  const extended = /^utf-8'[^']*'(.*)/i.exec(parameters.get("filename*") ?? "")?.[1];
  const filename = extended === undefined ? parameters.get("filename") : lenientText(percentDecoded(extended));
  const contents = headers.get("content-transfer-encoding")?.toLowerCase() === "base64" ? fromBase64(fromCodes(raw)) : raw;
  if (!contents) malformed("a part has invalid base64");
  form.append(name, filename === undefined ? lenientText(contents) : new File([contents], filename, { type: headers.get("content-type") ?? "text/plain" }));
}
