// What `fetch` does between a Request and a Response. It uses only public interfaces, so the test kit runs it on Node's classes.

import type { Entry } from "../../contract.js";
import { loop } from "../../loop.js";
import { type OpenRequest, openRequest } from "../../requests.js";
import { cutBodies } from "./cut-bodies.js";
import { readDataUrl } from "./data-url.js";
import { DECODED } from "./decoded.js";
import { lengthOf, noteReceivedLength, parseLength } from "./lengths.js";
import { headersOf, referrerFor } from "./request-headers.js";
import { NULL_BODY, PHRASES, REDIRECTS } from "./statuses.js";
import { isWhole, prepareBody, Upload } from "./upload.js";
import { headerBytes } from "./utf8.js";

const REDIRECTS_MAX = 20;
const OF_THE_BODY = ["content-encoding", "content-language", "content-length", "content-location", "content-type"];
const CREDENTIALS = ["authorization", "proxy-authorization", "cookie"];

export interface Fetched {
  readonly url: string;
  readonly redirected: boolean;
  readonly status: number;
  readonly statusText: string;
  readonly headers: Headers;
  readonly body: ReadableStream<Uint8Array> | Uint8Array | null;
}

export interface Outgoing {
  /** Whether a slow stream of unknown length is sent in chunks. */
  isFullDuplex: boolean;
  readonly request: Request;
  /** Only bytes can be sent again after a redirect. */
  readonly body: ReadableStream<Uint8Array> | Uint8Array | null;
  readonly signal: AbortSignal | null;
}

/** Packages know a failure of the network by these words. */
const failed = (cause: unknown) => new TypeError("fetch failed", { cause });

export async function exchange(outgoing: Outgoing): Promise<Fetched> {
  const { request, signal } = outgoing;
  try {
    if (signal?.aborted) {
      if (outgoing.body instanceof ReadableStream) outgoing.body.cancel(signal.reason).catch(() => {});
      throw signal.reason;
    }
    if (request.integrity) throw new Error("fetch has no option integrity: compare the body's crypto.subtle.digest");
    const url = Object.assign(new URL(request.url), { hash: "" });
    if (url.protocol !== "data:") return await followed(outgoing, url);
    const { type, bytes } = readDataUrl(url.href);
    return { url: url.href, redirected: false, status: 200, statusText: "OK", headers: new Headers({ "content-type": type }), body: request.method === "HEAD" ? null : bytes };
  } catch (error) {
    throw signal?.aborted ? signal.reason : failed(error);
  }
}

async function followed({ request, body: given, isFullDuplex, signal }: Outgoing, url: URL): Promise<Fetched> {
  const headers = headersOf(request);
  let { method } = request;
  let body = given;
  const declared = parseLength(headers.get("content-length"));
  for (let hops = 0; ; hops++) {
    if (!/^https?:$/.test(url.protocol)) throw new Error(`fetch cannot request a URL with the scheme ${url.protocol}`);
    const sent = !body || isWhole(body) ? (body ?? new Uint8Array()) : await prepareBody(body, declared, isFullDuplex, signal);
    const upload = sent instanceof Upload ? sent : undefined;
    // A length that was copied from another body gives way to the true one.
    if (sent.length !== declared) headers.delete("content-length");
    if (upload?.length !== undefined) headers.set("content-length", `${upload.length}`);
    const referrer = headers.has("referer") ? undefined : referrerFor(request, url);
    const entries = [...headers, ...(referrer ? [["referer", referrer] as const] : [])].map(([name, value]) => ({ name, value: headerBytes(value) }));
    if (signal?.aborted) throw signal.reason;
    const bytes = sent instanceof Upload ? new Uint8Array() : sent;
    const opened = openRequest({ method, url: url.href, headers: entries, body: bytes, timeoutMs: null }, upload !== undefined);
    const open = new Abortable(opened, signal, upload);
    const { status, headers: received } = await open.head();
    const location = received.get("location");
    if (!REDIRECTS.includes(status) || request.redirect === "manual" || (request.redirect === "follow" && location === null)) {
      const hasBody = method !== "HEAD" && !NULL_BODY.includes(status);
      if (!hasBody) open.close();
      return { url: url.href, redirected: hops > 0, status, statusText: PHRASES[status] ?? "", headers: received, body: hasBody ? decoded(open.body(), received) : null };
    }

    open.close();
    if (request.redirect === "error") throw new Error("unexpected redirect");
    if (hops === REDIRECTS_MAX) throw new Error("redirect count exceeded");
    // A character of a header is a byte, and these bytes are meant as UTF-8.
    const next = Object.assign(new URL(location!.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`), url), { hash: "" });
    if ((next.username || next.password) && !(url.username && next.origin === url.origin)) throw new Error("a redirect leads to a URL with credentials");
    if (status !== 303 && body && given instanceof ReadableStream) throw new Error("a redirect cannot be followed, because the request's body was a stream");
    if (status === 303 ? method !== "GET" && method !== "HEAD" : status < 303 && method === "POST") {
      method = "GET";
      body = null;
      for (const name of OF_THE_BODY) headers.delete(name);
    }
    if (next.origin !== url.origin) for (const name of CREDENTIALS) headers.delete(name);
    url = next;
  }
}

/** The host has decompressed the body, unless the request has said itself what it accepts. */
function decoded(body: ReadableStream<Uint8Array>, headers: Headers): ReadableStream<Uint8Array> {
  const codings = headers.get("content-encoding")?.toLowerCase().match(/[^\s,]+/g) ?? [];
  const stepOf = (coding: string) => {
    if (coding === "deflate" || coding.endsWith("gzip")) return new DecompressionStream(coding === "deflate" ? coding : "gzip");
    return new TransformStream({ start: (controller) => controller.error(new TypeError(`fetch cannot decode a body with the content-encoding ${coding}`)) });
  };
  // As in Node, an unknown coding leaves the body as it is.
  if (codings.length === 0 || !codings.every((coding) => /^((x-)?gzip|deflate|br|zstd)$/.test(coding))) return body;
  const plain = codings.reduceRight((stream, coding) => stream.pipeThrough(stepOf(coding) as ReadableWritablePair), body);
  DECODED.add(plain);
  return plain;
}

/** A request of the host that ends when a signal is aborted. */
class Abortable {
  private controller: ReadableByteStreamController | undefined;
  private received: readonly Entry[] = [];
  private receivedBytes = 0;
  private length: number | undefined;
  private isRead = false;
  private isClosed = false;
  private readonly running = loop("fetch");

  constructor(
    private readonly open: OpenRequest,
    private readonly signal: AbortSignal | null,
    private readonly upload: Upload | undefined,
  ) {
    signal?.addEventListener("abort", this.aborted);
    upload?.sendTo(open).catch((error: unknown) => this.fail(error));
  }

  private readonly aborted = () => {
    // An abort is the usual way to end an endless stream.
    if (this.length === undefined && this.signal!.reason?.name !== "TimeoutError") this.close(this.signal!.reason);
    else this.fail(this.signal!.reason);
    this.controller?.error(this.signal!.reason);
  };

  async head(): Promise<{ status: number; headers: Headers }> {
    try {
      const { status, headers } = await this.open.head;
      this.received = headers;
      if (this.signal?.aborted) throw this.signal.reason;
      return { status, headers: new Headers(headers.map(({ name, value }): [string, string] => [name, value])) };
    } catch (error) {
      this.close(error);
      throw error;
    }
  }

  body(): ReadableStream<Uint8Array> {
    const pull = async (controller: ReadableByteStreamController) => {
      this.isRead = true;
      const piece = await this.open.read().catch((cause: unknown) => {
        this.fail(cause);
        throw new TypeError("terminated", { cause });
      });
      this.receivedBytes += piece?.length ?? 0;
      // The stream takes the buffer away, and a test's fake may use its own again.
      if (piece) return controller.enqueue(new Uint8Array(piece));
      this.close();
      controller.close();
      controller.byobRequest?.respond(0);
    };
    const start = (controller: ReadableByteStreamController) => {
      this.controller = controller;
      if (this.signal?.aborted) this.aborted();
    };
    const stream = new ReadableStream({ type: "bytes", start, pull, cancel: (reason) => this.close(reason) });
    noteReceivedLength(stream, this.received);
    this.length = lengthOf(stream);
    return stream;
  }

  private fail(cause: unknown): void {
    const { receivedBytes, length } = this;
    // The stream's own `cancel` also rejects a pending read.
    const isCut = this.isRead && !this.isClosed && receivedBytes !== length;
    if (isCut) cutBodies.set(this.running, { receivedBytes, length, cause });
    this.close(cause);
  }

  close(reason?: unknown): void {
    this.isClosed = true;
    this.signal?.removeEventListener("abort", this.aborted);
    this.open.cancel(reason);
    this.upload?.cancel(reason);
  }
}
