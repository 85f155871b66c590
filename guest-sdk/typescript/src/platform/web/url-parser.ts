// Splits and joins URLs as the URL Standard says.
//
// The crate `url` parses only the host: its paths differ from those of the standard and of Node for `file:`, and after setters.

import { parseHost } from "./host.js";
import { percentEncoded, SETS } from "./percent.js";

export interface Parts {
  scheme: string;
  username: string;
  password: string;
  host: string | null;
  /** Empty if it is the scheme's default. */
  port: string;
  /** Segments, or the opaque path of a URL like `mailto:`. */
  path: string[] | string;
  query: string | null;
  fragment: string | null;
}

/** The special schemes. */
export const DEFAULT_PORTS: ReadonlyMap<string, string> = new Map(Object.entries({ http: "80", https: "443", ws: "80", wss: "443", ftp: "21", file: "" }));

export const isSpecial = ({ scheme }: Parts): boolean => DEFAULT_PORTS.has(scheme);
export const withoutBreaks = (text: string): string => text.replace(/[\t\n\r]/g, "");

const BEGINS_WITH_DRIVE = /^[a-z][:|](\/|$)/i;
const isDrive = (segment = "") => /^[a-z]:$/i.test(segment);

/** The text before and after the first mark. */
function cut(text: string, mark: string): [string, string | null] {
  const at = text.indexOf(mark);
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}

function trimmed(text: string): string {
  let [begin, end] = [0, text.length];
  while (text.charCodeAt(begin) <= 0x20) begin++;
  while (end > begin && text.charCodeAt(end - 1) <= 0x20) end--;
  return text.slice(begin, end);
}

/** The URL of most requests: nothing in it has to be encoded or resolved, unless a segment is dots. */
const PLAIN = /^(https?):\/\/([\w.-]+)(?::(\d+))?\/([\w!$&()*+,./:;=@~-]*)(?:\?([\w!$%&()*+,./:;=?@~-]*))?$/;

/** Undefined if it is invalid. The input must be well formed. */
export function parse(input: string, given?: Parts): Parts | undefined {
  const plain = PLAIN.exec(input);
  if (plain && !input.includes("/.")) {
    const url: Parts = { scheme: plain[1]!, username: "", password: "", host: null, port: "", path: plain[4]!.split("/"), query: plain[5] ?? null, fragment: null };
    return setHost(url, plain[2]!) && (!plain[3] || setPort(url, plain[3])) ? url : undefined;
  }
  const [beforeFragment, fragment] = cut(withoutBreaks(trimmed(input)), "#");
  const [beforeQuery, query] = cut(beforeFragment, "?");
  const written = /^[a-z][a-z\d+.-]*(?=:)/i.exec(beforeQuery)?.[0].toLowerCase();
  const scheme = written ?? given?.scheme;
  if (scheme === undefined) return undefined;
  const url: Parts = { scheme, username: "", password: "", host: null, port: "", path: [], query: null, fragment: null };
  const special = isSpecial(url);
  const base = !written || (special && given?.scheme === scheme) ? given : undefined;
  let rest = written ? beforeQuery.slice(written.length + 1) : beforeQuery;
  if (special) rest = rest.replaceAll("\\", "/");

  if (typeof base?.path === "string") {
    if (beforeFragment !== "" || fragment === null) return undefined;
    Object.assign(url, base);
  } else if (rest.startsWith("//") || (special && !base && scheme !== "file")) {
    const after = special && scheme !== "file" ? rest.replace(/^\/*/, "") : rest.slice(2);
    if (!setAuthorityAndPath(url, after)) return undefined;
  } else if (base) {
    resolve(url, base, rest);
  } else if (special || rest.startsWith("/")) {
    if (special) url.host = "";
    setPath(url, rest);
  } else {
    // A space at the end would be lost when the query or the fragment is removed.
    url.path = percentEncoded(rest, SETS.control).replace(/ $/, "%20");
  }
  if (query !== null) setQuery(url, query);
  url.fragment = fragment && percentEncoded(fragment, SETS.fragment);
  return url;
}

function setAuthorityAndPath(url: Parts, text: string): boolean {
  if (url.scheme === "file" && BEGINS_WITH_DRIVE.test(text)) text = `/${text}`;
  const [authority] = cut(text, "/");
  const at = url.scheme === "file" ? -1 : authority.lastIndexOf("@");
  if (at >= 0) {
    const [username, password] = cut(authority.slice(0, at), ":");
    url.username = percentEncoded(username, SETS.userinfo);
    url.password = percentEncoded(password ?? "", SETS.userinfo);
  }
  const [host, port] = hostAndPort(url, authority.slice(at + 1));
  if (host === "" && (at >= 0 || port !== null)) return false;
  if (!setHost(url, host) || (port && !(/^\d+$/.test(port) && setPort(url, port)))) return false;
  setPath(url, text.slice(authority.length));
  return true;
}

/** A reference without an authority. */
function resolve(url: Parts, base: Parts, text: string): void {
  Object.assign(url, base, { path: [], query: text === "" ? base.query : null });
  const isAbsolute = text.startsWith("/");
  const relative = isAbsolute ? text.slice(1) : text;
  if (url.scheme !== "file" || !BEGINS_WITH_DRIVE.test(relative)) {
    if (!isAbsolute) url.path = [...base.path];
    else if (url.scheme === "file" && isDrive(base.path[0])) url.path = [base.path[0]!];
  }
  if (text === "") return;
  if (!isAbsolute) shorten(url);
  append(url, relative);
}

function shorten({ scheme, path }: Parts): void {
  if (scheme !== "file" || path.length !== 1 || !isDrive(path[0])) (path as string[]).pop();
}

function append(url: Parts, text: string): void {
  const path = url.path as string[];
  const segments = percentEncoded(text, SETS.path).split("/");
  segments.forEach((segment, at) => {
    const dots = segment.length > 6 ? segment : segment.toLowerCase().replaceAll("%2e", ".");
    if (dots === "..") shorten(url);
    if (dots === "." || dots === "..") {
      if (at === segments.length - 1) path.push("");
    } else path.push(url.scheme === "file" && path.length === 0 && BEGINS_WITH_DRIVE.test(segment) ? `${segment[0]}:` : segment);
  });
}

export function setPath(url: Parts, text: string): void {
  url.path = [];
  if (text !== "" || isSpecial(url) || url.host === null) append(url, text.startsWith("/") ? text.slice(1) : text);
}

export function hostAndPort({ scheme }: Parts, text: string): [string, string | null] {
  const at = scheme === "file" ? -1 : text.indexOf(":", text.startsWith("[") ? text.indexOf("]") : 0);
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}

export function setHost(url: Parts, text: string): boolean {
  const isFile = url.scheme === "file";
  const host = isFile && text === "" ? "" : parseHost(text, isSpecial(url));
  if (host !== undefined) url.host = isFile && host === "localhost" ? "" : host;
  return host !== undefined;
}

export function setPort(url: Parts, digits: string): boolean {
  if (Number(digits) > 0xffff) return false;
  const port = String(Number(digits));
  url.port = port === DEFAULT_PORTS.get(url.scheme) ? "" : port;
  return true;
}

export function setQuery(url: Parts, text: string): void {
  url.query = percentEncoded(text, isSpecial(url) ? SETS.specialQuery : SETS.query);
}

export function hostText({ host, port }: Parts): string {
  return port ? `${host}:${port}` : (host ?? "");
}

export function pathText({ path }: Parts): string {
  return typeof path === "string" ? path : path.length > 0 ? `/${path.join("/")}` : "";
}

export function serialize(url: Parts): string {
  const { scheme, username, password, host, query, fragment } = url;
  const path = pathText(url);
  const credentials = password ? `${username}:${password}@` : username && `${username}@`;
  // Without the dot, such a path would be read as a host.
  const authority = host !== null ? `//${credentials}${hostText(url)}` : path.startsWith("//") ? "/." : "";
  return `${scheme}:${authority}${path}${query === null ? "" : `?${query}`}${fragment === null ? "" : `#${fragment}`}`;
}
