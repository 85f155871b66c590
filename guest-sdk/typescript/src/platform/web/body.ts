// The body of a Request or Response.

import { utf8 } from "#codec";
import { engine } from "../../guest/engine.js";
import { Blob, contentsOf } from "./blob.js";
import { DECODED } from "./decoded.js";
import { noteLength, withLengthOf } from "./lengths.js";
import type { Fields } from "./fields.js";
import { FormData, formWith } from "./form-data.js";
import type { Headers } from "./headers.js";
import { bytesOf, chunkOf, expose, isBufferSource, isObject, joined } from "./idl.js";
import { contentType, mimeText, trimmed } from "./mime.js";
import { fromMultipart, toMultipart } from "./multipart.js";
import { URLSearchParams } from "./search-params.js";
import { isDisturbed, ReadableStream, streamOf, TransformStream } from "./streams.js";
import { lenientText, withoutMark } from "./utf8.js";

type Stream = ReadableStream<Uint8Array>;

const TEXT = "text/plain;charset=UTF-8";
/** The bytes of the streams that were made of them. Middleware copies a response as `new Response(response.body, response)`. */
const BYTES = new WeakMap<Stream, Uint8Array>();

/** Text becomes bytes, and bytes become a stream, only if somebody asks for that. */
export class Content {
  private made: Stream | undefined;
  private isTaken: true | undefined;
  private whole: string | Uint8Array | undefined;

  constructor(source: string | Uint8Array | Stream) {
    if (typeof source === "string" || source instanceof Uint8Array) this.whole = source;
    else this.made = source;
  }

  /** They are shared, and never changed. Undefined if the content was given as a stream, and so cannot be sent twice. */
  get bytes(): Uint8Array | undefined {
    if (typeof this.whole === "string") this.whole = utf8(this.whole);
    return this.whole;
  }

  get stream(): Stream {
    if (this.made) return this.made;
    this.made = streamOf(() => this.bytes!.slice());
    BYTES.set(this.made, this.bytes!);
    if (this.isTaken) void this.made.getReader().cancel();
    return this.made;
  }

  get isUsed(): boolean {
    return this.made ? isDisturbed(this.made) : this.isTaken === true;
  }

  mustBeUsable(): void {
    if (this.isUsed || this.made?.locked) throw new TypeError("Body is unusable: Body has already been read");
  }

  /** The text or the bytes to send, if they are known, and else the stream. */
  source(): string | Uint8Array | Stream {
    if (this.made || this.isTaken) this.mustBeUsable();
    return this.whole ?? BYTES.get(this.made!) ?? this.made!;
  }

  copy(): Content {
    this.mustBeUsable();
    if (!this.made) return new Content(this.bytes!);
    const [kept, given] = this.made.tee();
    if (DECODED.has(this.made)) DECODED.add(kept).add(given);
    this.made = withLengthOf(this.made, kept);
    return new Content(this.bytes ?? withLengthOf(kept, given));
  }

  /** Leaves this one used. */
  move(): Content {
    this.mustBeUsable();
    this.isTaken = true;
    if (this.bytes) {
      void this.made?.getReader().cancel();
      return new Content(this.bytes);
    }
    return new Content(withLengthOf(this.made!, this.made!.pipeThrough(new TransformStream<Uint8Array, Uint8Array>())));
  }

  /** The result may be `bytes`. */
  read(): Uint8Array | Promise<Uint8Array> {
    this.mustBeUsable();
    this.isTaken = true;
    return this.made ? readAll(this.made) : this.bytes!;
  }
}

async function readAll(stream: Stream): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for (const reader = stream.getReader(); ; ) {
    const { done, value } = await reader.read();
    if (done) return joined(chunks);
    chunks.push(chunkOf(value, "a body"));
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
export function extract(body: unknown, headers: Fields): Content {
  if (typeof body === "string") {
    headers["content-type"] ??= TEXT;
    return new Content(body);
  }
  const [source, type] = sourceOf(body);
  const content = new Content(source);
  content.mustBeUsable();
  if (type) headers["content-type"] ??= trimmed(type);
  return content;
}

export interface Message {
  headers: Headers;
  content: Content | null;
}

const read = ({ content }: Message) => content?.read() ?? new Uint8Array();
const owned = (bytes: Uint8Array, { content }: Message) => (bytes === content?.bytes ? bytes.slice() : (bytes as Uint8Array<ArrayBuffer>));
const typeOf = ({ headers }: Message) => contentType(headers.get("content-type"));

export class Body {
  readonly #message: Message;

  constructor(message: Message) {
    this.#message = message;
  }

  get headers(): Headers {
    return this.#message.headers;
  }

  get body(): Stream | null {
    const stream = this.#message.content?.stream ?? null;
    noteLength(this.#message.headers.get("content-length"), stream);
    return stream;
  }

  get bodyUsed(): boolean {
    return this.#message.content?.isUsed ?? false;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return owned(await read(this.#message), this.#message).buffer;
  }

  async bytes(): Promise<Uint8Array> {
    return owned(await read(this.#message), this.#message);
  }

  async text(): Promise<string> {
    return withoutMark(lenientText(await read(this.#message)));
  }

  async json(): Promise<unknown> {
    return JSON.parse(withoutMark(lenientText(await read(this.#message))));
  }

  async blob(): Promise<Blob> {
    const bytes = await read(this.#message);
    const type = typeOf(this.#message);
    return new Blob([bytes], { type: type ? mimeText(type) : "" });
  }

  async formData(): Promise<FormData> {
    const bytes = await read(this.#message);
    const type = typeOf(this.#message);
    if (type?.essence === "multipart/form-data") return fromMultipart(bytes, type.parameters.get("boundary"));
    if (type?.essence !== "application/x-www-form-urlencoded") {
      throw new TypeError('Content-Type was not one of "multipart/form-data" or "application/x-www-form-urlencoded".');
    }
    return formWith(engine.parseForm(lenientText(bytes)));
  }
}
expose(Body, "Body");
