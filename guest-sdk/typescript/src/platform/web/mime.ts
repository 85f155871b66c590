// MIME types, as the MIME Sniffing Standard parses and writes them.

export const TOKEN = /^[\w!#$%&'*+.^`|~-]+$/;

export interface MimeType {
  /** In lower case, without parameters: `text/html`. */
  readonly essence: string;
  readonly parameters: Map<string, string>;
}

/** Without the white space of HTTP at its ends. */
export function trimmed(text: string): string {
  let [begin, end] = [0, text.length];
  while (begin < end && " \t\r\n".includes(text[begin]!)) begin++;
  while (end > begin && " \t\r\n".includes(text[end - 1]!)) end--;
  return text.slice(begin, end);
}

export function parseMime(input: string): MimeType | undefined {
  const text = trimmed(input);
  const head = text.split(";", 1)[0]!;
  const names = trimmed(head).split("/");
  if (names.length !== 2 || !names.every((name) => TOKEN.test(name))) return undefined;
  const parameters = new Map<string, string>();
  for (const [, name, quoted, plain] of text.slice(head.length).matchAll(/;[ \t\r\n]*([^;=]*)(?:=(?:"((?:[^"\\]|\\[^]?)*)[^;]*|([^;]*)))?/g)) {
    const value = quoted?.replace(/\\([^])/g, "$1") ?? (trimmed(`.${plain ?? ""}`).slice(1) || undefined);
    const key = name!.toLowerCase();
    if (value !== undefined && TOKEN.test(name!) && /^[\t -~\x80-\xff]*$/.test(value) && !parameters.has(key)) parameters.set(key, value);
  }
  return { essence: names.join("/").toLowerCase(), parameters };
}

export function mimeText({ essence, parameters }: MimeType): string {
  const written = (value: string) => (TOKEN.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&")}"`);
  return essence + [...parameters].map(([name, value]) => `;${name}=${written(value)}`).join("");
}

/** Of several values of the header `content-type`, the last valid one counts. */
export function contentType(header: string | null): MimeType | undefined {
  let found: MimeType | undefined;
  let charset: string | undefined;
  for (const value of header?.match(/(?:[^",]|"(?:[^"\\]|\\[^]?)*"?)+/g) ?? []) {
    const type = parseMime(value);
    if (!type || type.essence === "*/*") continue;
    if (type.essence !== found?.essence) charset = type.parameters.get("charset");
    else if (charset !== undefined && !type.parameters.has("charset")) type.parameters.set("charset", charset);
    found = type;
  }
  return found;
}
