import { coded, expose, INSPECT, required, scalars } from "./idl.js";
import { percentEncoded, SETS } from "./percent.js";
import { follow, URLSearchParams } from "./search-params.js";
import { DEFAULT_PORTS, hostAndPort, hostText, isSpecial, parse, type Parts, pathText, serialize } from "./url-parser.js";
import { setHost, setPath, setPort, setQuery, withoutBreaks } from "./url-parser.js";

function parsed(input: unknown, base: unknown): Parts | undefined {
  const text = scalars(input);
  if (base === undefined) return parse(text);
  const parts = parse(scalars(base));
  return parts && parse(text, parts);
}

function invalid(input: unknown, base?: unknown): never {
  throw Object.assign(coded(new TypeError("Invalid URL"), "ERR_INVALID_URL"), { input: `${input}` }, base === undefined ? {} : { base: `${base}` });
}

const cleaned = (value: unknown) => withoutBreaks(scalars(value));

export class URL {
  #parts: Parts;
  #parameters: URLSearchParams | undefined;
  /** The parameters have changed since the query was written. Writing it at each change would take quadratic time. */
  #isStale = false;

  constructor(url: string | URL, base: string | URL | undefined = undefined) {
    required(arguments.length, 1, "URL");
    this.#parts = parsed(url, base) ?? invalid(url, base);
  }

  static canParse(url: string | URL, base: string | URL | undefined = undefined): boolean {
    required(arguments.length, 1, "URL.canParse");
    return parsed(url, base) !== undefined;
  }

  static parse(url: string | URL, base: string | URL | undefined = undefined): URL | null {
    required(arguments.length, 1, "URL.parse");
    return parsed(url, base) ? new URL(url, base) : null;
  }

  static createObjectURL(): never {
    throw new TypeError("a function has no URL.createObjectURL: pass the Blob itself, or make a data: URL");
  }

  get href(): string {
    return serialize(this.#current());
  }

  set href(value: string) {
    this.#parts = parsed(value, undefined) ?? invalid(value);
    this.#queryChanged();
  }

  get origin(): string {
    const isBlob = this.#parts.scheme === "blob";
    const parts = isBlob ? parse(pathText(this.#parts)) : this.#parts;
    return parts && (isBlob ? /^https?$/.test(parts.scheme) : DEFAULT_PORTS.get(parts.scheme)) ? `${parts.scheme}://${hostText(parts)}` : "null";
  }

  get protocol(): string {
    return `${this.#parts.scheme}:`;
  }

  set protocol(value: string) {
    const parts = this.#parts;
    const scheme = /^[a-z][a-z\d+.-]*(?=:|$)/i.exec(cleaned(value))?.[0].toLowerCase();
    if (!scheme || DEFAULT_PORTS.has(scheme) !== isSpecial(parts)) return;
    if (scheme === "file" ? this.#hasCredentialsOrPort() : parts.scheme === "file" && parts.host === "") return;
    parts.scheme = scheme;
    if (parts.port) setPort(parts, parts.port);
  }

  get username(): string {
    return this.#parts.username;
  }

  set username(value: string) {
    const text = scalars(value);
    if (this.#hasServer()) this.#parts.username = percentEncoded(text, SETS.userinfo);
  }

  get password(): string {
    return this.#parts.password;
  }

  set password(value: string) {
    const text = scalars(value);
    if (this.#hasServer()) this.#parts.password = percentEncoded(text, SETS.userinfo);
  }

  get host(): string {
    return hostText(this.#parts);
  }

  set host(value: string) {
    this.#setHost(value, true);
  }

  get hostname(): string {
    return this.#parts.host ?? "";
  }

  set hostname(value: string) {
    this.#setHost(value, false);
  }

  get port(): string {
    return this.#parts.port;
  }

  set port(value: string) {
    const text = scalars(value);
    if (text === "") this.#parts.port = "";
    else this.#setPort(withoutBreaks(text));
  }

  get pathname(): string {
    return pathText(this.#parts);
  }

  set pathname(value: string) {
    const [parts, text] = [this.#parts, cleaned(value)];
    if (typeof parts.path !== "string") setPath(parts, isSpecial(parts) ? text.replaceAll("\\", "/") : text);
  }

  get search(): string {
    const { query } = this.#current();
    return query ? `?${query}` : "";
  }

  set search(value: string) {
    const text = scalars(value);
    if (text === "") this.#parts.query = null;
    else setQuery(this.#parts, withoutBreaks(text.replace(/^\?/, "")));
    this.#queryChanged();
  }

  get searchParams(): URLSearchParams {
    if (!this.#parameters) {
      this.#parameters = new URLSearchParams();
      this.#queryChanged();
    }
    return this.#parameters;
  }

  get hash(): string {
    const { fragment } = this.#parts;
    return fragment ? `#${fragment}` : "";
  }

  set hash(value: string) {
    const text = scalars(value);
    this.#parts.fragment = text === "" ? null : percentEncoded(withoutBreaks(text.replace(/^#/, "")), SETS.fragment);
  }

  toString(): string {
    return serialize(this.#current());
  }

  toJSON(): string {
    return serialize(this.#current());
  }

  [INSPECT](): string {
    return `URL { href: ${JSON.stringify(this.href)} }`;
  }

  #current(): Parts {
    if (this.#isStale) this.#parts.query = this.#parameters!.toString() || null;
    this.#isStale = false;
    return this.#parts;
  }

  #queryChanged(): void {
    this.#isStale = false;
    if (this.#parameters) follow(this.#parameters, this.#parts.query ?? "", () => (this.#isStale = true));
  }

  #hasServer(): boolean {
    return Boolean(this.#parts.host) && this.#parts.scheme !== "file";
  }

  #hasCredentialsOrPort(): boolean {
    return Boolean(this.#parts.username || this.#parts.password || this.#parts.port);
  }

  #setHost(value: string, mayHavePort: boolean): void {
    const parts = this.#parts;
    const [host, port] = hostAndPort(parts, cleaned(value).split(isSpecial(parts) ? /[/?#\\]/ : /[/?#]/, 1)[0]!);
    if (typeof parts.path === "string" || (port !== null && !mayHavePort)) return;
    if (host === "" && (port !== null || this.#hasCredentialsOrPort())) return;
    if (setHost(parts, host) && port) this.#setPort(port);
  }

  #setPort(text: string): void {
    const digits = /^\d+/.exec(text)?.[0];
    if (digits && this.#hasServer()) setPort(this.#parts, digits);
  }
}
expose(URL, "URL");
