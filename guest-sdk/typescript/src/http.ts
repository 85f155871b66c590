// HTTP requests of actions, and their answers. The names are those of `fetch` in browsers.

import { textOf, utf8 } from "#codec";
import { Metadata } from "./call.js";
import type { Entry, HttpRequest } from "./contract.js";
import { Code, Rejection } from "./rejection.js";

export interface FetchOptions {
  /** The default is GET, and POST if there is a body. */
  readonly method?: string;
  /** The host adds `host` and `content-length`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** At most 16 MiB. For JSON, use `JSON.stringify`, and the header `content-type: application/json`. */
  readonly body?: string | Uint8Array;
  /**
   * Limits the whole exchange, in milliseconds. In any case the host waits at most 30 s to connect, for the first byte, and
   * between bytes.
   */
  readonly timeout?: number;
}

/** The answer of another service. Every status is an answer, 404 and 500 too. */
export class FetchResponse {
  readonly headers: Metadata;

  constructor(
    readonly status: number,
    headers: readonly Entry[],
    private readonly body: Uint8Array,
  ) {
    this.headers = new Metadata(headers);
  }

  /** Whether the status is 200 to 299. */
  get ok(): boolean {
    return this.status >= 200 && this.status < 300;
  }

  async bytes(): Promise<Uint8Array> {
    return this.body;
  }

  async text(): Promise<string> {
    const text = textOf(this.body);
    if (text === null) throw new Rejection(Code.Internal, "another service answered with bytes that are no text");
    return text;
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
  return {
    method: method ?? (body === undefined ? "GET" : "POST"),
    url: String(url),
    headers: Object.entries(headers).map(([name, value]) => ({ name, value })),
    body: typeof body === "string" ? utf8(body) : (body ?? new Uint8Array()),
    timeoutMs: timeout === undefined ? null : Math.max(0, Math.trunc(timeout)),
  };
}
