// HTTP requests of actions, and their answers. The names are those of `fetch` in browsers.

import { textOf, utf8 } from "#codec";
import { Metadata } from "./call.js";
import type { Entry, HttpRequest } from "./contract.js";
import { Code, Rejection } from "./rejection.js";

export interface FetchOptions {
  /** The default is GET, and POST if there is a body. */
  readonly method?: string;
  /** The host adds `host` and `content-length`. With `accept-encoding`, it does not decompress the answer. */
  readonly headers?: Readonly<Record<string, string>> | Iterable<readonly [string, string]>;
  /** At most 16 MiB. For JSON, use `JSON.stringify`, and the header `content-type: application/json`. */
  readonly body?: string | Uint8Array;
  /**
   * Limits the whole exchange, in milliseconds. In any case the host waits at most 30 s to connect, for the first byte, and
   * between bytes.
   */
  readonly timeout?: number;
}

/** The headers of an answer. A name may be in upper or lower case. */
class ResponseHeaders extends Metadata {
  override get(name: string): string | undefined {
    const wanted = name.toLowerCase();
    return [...this].find(([found]) => found.toLowerCase() === wanted)?.[1];
  }

  has(name: string): boolean {
    return this.get(name) !== undefined;
  }
}

/** The answer of another service. Every status is an answer, 404 and 500 too. */
export class FetchResponse {
  readonly headers: ResponseHeaders;

  constructor(
    readonly status: number,
    headers: readonly Entry[],
    private readonly body: Uint8Array,
  ) {
    this.headers = new ResponseHeaders(headers);
  }

  /** Whether the status is 200 to 299. */
  get ok(): boolean {
    return this.status >= 200 && this.status < 300;
  }

  async bytes(): Promise<Uint8Array> {
    return this.body;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return this.body.slice().buffer;
  }

  /** The body without a byte order mark. */
  async text(): Promise<string> {
    const text = textOf(this.body);
    if (text === null) throw new Rejection(Code.Internal, "another service answered with bytes that are no text");
    return text.startsWith("\ufeff") ? text.slice(1) : text;
  }

  async json(): Promise<any> {
    const text = await this.text();
    try {
      return JSON.parse(text);
    } catch (error) {
      throw new Rejection(Code.Internal, `another service answered with text that is no JSON: ${(error as Error).message}`);
    }
  }
}

export function toRequest(url: string | URL, { method, headers = {}, body, timeout }: FetchOptions): HttpRequest {
  if (typeof (body as Partial<ReadableStream> | undefined)?.getReader === "function") {
    throw new TypeError("the body of ctx.fetch is a string or a Uint8Array; give a stream to the global fetch");
  }
  const pairs = Symbol.iterator in headers ? [...headers] : Object.entries(headers);
  return {
    method: method ?? (body === undefined ? "GET" : "POST"),
    url: String(url),
    headers: pairs.map(([name, value]) => ({ name, value })),
    body: typeof body === "string" ? utf8(body) : (body ?? new Uint8Array()),
    timeoutMs: timeout === undefined ? null : Math.max(0, Math.trunc(timeout)),
  };
}

/** The header is for the host, which does not send it on. */
export function inflated(request: HttpRequest): HttpRequest {
  return { ...request, headers: [...request.headers, { name: "stead-decompress", value: "1" }] };
}

/** For the log: without the user, the path and the query, which may have secrets. */
export function nameOf({ url }: HttpRequest): string {
  return `the request to ${/^[^/]*\/\/(?:[^/?#]*@)?([^/?#]*)/.exec(url)?.[1] ?? "another service"}`;
}
