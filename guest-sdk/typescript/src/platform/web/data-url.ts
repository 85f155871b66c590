// `data:` URLs, as the Fetch Standard reads them.

import { fromBase64 } from "./base64.js";
import { mimeText, parseMime, trimmed } from "./mime.js";
import { percentDecoded } from "./percent.js";
import { fromCodes } from "./utf8.js";

/** The URL is serialized, and has no fragment. */
export function readDataUrl(url: string): { type: string; bytes: Uint8Array } {
  const comma = url.indexOf(",");
  if (comma < 0) throw new Error("a data: URL needs a comma before its data");
  const head = trimmed(url.slice("data:".length, comma));
  const written = head.replace(/; *base64$/i, "");
  const data = percentDecoded(url.slice(comma + 1));
  const bytes = written === head ? data : fromBase64(fromCodes(data));
  if (!bytes) throw new Error("the data: URL has invalid base64");
  const type = parseMime(written.startsWith(";") ? `text/plain${written}` : written);
  return { type: type ? mimeText(type) : "text/plain;charset=US-ASCII", bytes };
}
