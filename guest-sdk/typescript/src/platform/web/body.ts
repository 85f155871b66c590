// The body of a Request or Response.

import { utf8 } from "#codec";
import { Blob, contentsOf } from "./blob.js";
import { DECODED } from "./decoded.js";
import { FormData } from "./form-data.js";
import type { Headers } from "./headers.js";
import { bytesOf, expose, isBufferSource, isObject, joined } from "./idl.js";
import { contentType, mimeText } from "./mime.js";
import { fromMultipart, toMultipart } from "./multipart.js";
import { parseForm } from "./percent.js";
import { URLSearchParams } from "./search-params.js";
import { isDisturbed, ReadableStream, streamOf, TransformStream } from "./streams.js";
import { lenientText, withoutMark } from "./utf8.js";

type Stream = ReadableStream<Uint8Array>;

const TEXT = "text/plain;charset=UTF-8";
/** The bytes of the streams that were made of them. Middleware copies a response as `new Response(response.body, response)`. */
const BYTES = new WeakMap<Stream, Uint8Array>();

/** Bytes become a stream only if somebody asks for one. */
export class Content {
  #stream: Stream | undefined;
  #isTaken = false;
  /** They are shared, and never changed. Undefined if the content was given as a stream, and so cannot be sent twice. */
  readonly bytes: Uint8Array | undefined;

  constructor(source: Uint8Array | Stream) {
    if (source instanceof Uint8Array) this.bytes = source;
    else this.#stream = source;
  }

  get stream(): Stream {
    if (this.#stream) return this.#stream;
    this.#stream = streamOf(() => this.bytes!.slice());
    BYTES.set(this.#stream, this.bytes!);
    if (this.#isTaken) void this.#stream.getReader().cancel();
    return this.#stream;
  }

  get isUsed(): boolean {
    return this.#stream ? isDisturbed(this.#stream) : this.#isTaken;
  }

  mustBeUsable(): void {
    if (this.isUsed || this.#stream?.locked) throw new TypeError("Body is unusable: Body has already been read");
  }

  /** What there is to send: the bytes, if they are known. */
  source(): Uint8Array | Stream {
    this.mustBeUsable();
    return this.bytes ?? BYTES.get(this.#stream!) ?? this.#stream!;
  }

  copy(): Content {
    this.mustBeUsable();
    if (!this.#stream) return new Content(this.bytes!);
    const [kept, given] = this.#stream.tee();
    if (DECODED.has(this.#stream)) DECODED.add(kept).add(given);
    this.#stream = kept;
    return new Content(this.bytes ?? given);
  }

  /** Leaves this one used. */
  move(): Content {
    this.mustBeUsable();
    this.#isTaken = true;
    if (this.bytes) {
      void this.#stream?.getReader().cancel();
      return new Content(this.bytes);
    }
    return new Content(this.#stream!.pipeThrough(new TransformStream<Uint8Array, Uint8Array>()));
  }

  /** The caller owns the result. */
  async read(): Promise<Uint8Array<ArrayBuffer>> {
    this.mustBeUsable();
    this.#isTaken = true;
    if (!this.#stream) return this.bytes!.slice();
    const chunks: Uint8Array[] = [];
    for (const reader = this.#stream.getReader(); ; ) {
      const { done, value } = await reader.read();
      if (done) return joined(chunks);
      if (!(value instanceof Uint8Array)) throw new TypeError("the stream of a body must give Uint8Arrays");
      chunks.push(value);
    }
  }
}

/** Node also takes an async iterable, such as a generator. */
function streamFrom(source: AsyncIterable<unknown>): Stream {
  async function* chunks() {
    for await (const chunk of source) yield typeof chunk === "string" ? utf8(chunk) : bytesOf(chunk, "a chunk of a body");
  }
  return ReadableStream.from(chunks());
}

function sourceOf(body: unknown): [Uint8Array | Stream, string?] {
  if (body instanceof ReadableStream) return [body];
  if (body instanceof Blob) return [contentsOf(body), body.type];
  if (isBufferSource(body)) return [bytesOf(body, "a body").slice()];
  if (body instanceof FormData) return toMultipart(body);
  if (body instanceof URLSearchParams) return [utf8(body.toString()), "application/x-www-form-urlencoded;charset=UTF-8"];
  if (isObject(body) && Symbol.asyncIterator in body) return [streamFrom(body as AsyncIterable<unknown>)];
  return [utf8(`${body}`), TEXT];
}

/** Adds the content type to the headers, unless they have one. */
export function extract(body: unknown, headers: Headers): Content {
  if (typeof body === "string") {
    if (!headers.has("content-type")) headers.set("content-type", TEXT);
    return new Content(utf8(body));
  }
  const [source, type] = sourceOf(body);
  const content = new Content(source);
  content.mustBeUsable();
  if (type && !headers.has("content-type")) headers.set("content-type", type);
  return content;
}

export interface Message {
  headers: Headers;
  content: Content | null;
}

export class Body {
  readonly #message: Message;

  constructor(message: Message) {
    this.#message = message;
  }

  get headers(): Headers {
    return this.#message.headers;
  }

  get body(): Stream | null {
    return this.#message.content?.stream ?? null;
  }

  get bodyUsed(): boolean {
    return this.#message.content?.isUsed ?? false;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return (await this.#read()).buffer;
  }

  async bytes(): Promise<Uint8Array> {
    return await this.#read();
  }

  async text(): Promise<string> {
    return withoutMark(lenientText(await this.#read()));
  }

  async json(): Promise<unknown> {
    return JSON.parse(withoutMark(lenientText(await this.#read())));
  }

  async blob(): Promise<Blob> {
    const bytes = await this.#read();
    const type = this.#type();
    return new Blob([bytes], { type: type ? mimeText(type) : "" });
  }

  async formData(): Promise<FormData> {
    const bytes = await this.#read();
    const type = this.#type();
    if (type?.essence === "multipart/form-data") return fromMultipart(bytes, type.parameters.get("boundary"));
    if (type?.essence !== "application/x-www-form-urlencoded") {
      throw new TypeError('Content-Type was not one of "multipart/form-data" or "application/x-www-form-urlencoded".');
    }
    const form = new FormData();
    for (const [name, value] of parseForm(lenientText(bytes))) form.append(name, value);
    return form;
  }

  #read(): Promise<Uint8Array<ArrayBuffer>> | Uint8Array<ArrayBuffer> {
    return this.#message.content?.read() ?? new Uint8Array();
  }

  #type(): ReturnType<typeof contentType> {
    return contentType(this.#message.headers.get("content-type"));
  }
}
expose(Body, "Body");
