import { type Decode, type Encoding, encodingOf, legacy } from "./decoders.js";
import { bytesOf, coded, dictionary, expose } from "./idl.js";
import { withoutMark } from "./utf8.js";

export class TextDecoder {
  readonly #encoding: Encoding;
  readonly #isFatal: boolean;
  readonly #keepsMark: boolean;
  /** Only between the parts of a stream. */
  #decode: Decode | undefined;
  #hasBegun = false;

  constructor(label: string = "utf-8", options?: TextDecoderOptions) {
    const name = `${label}`;
    const { fatal, ignoreBOM } = dictionary(options, "the options of TextDecoder");
    const encoding = encodingOf(name);
    if (!encoding) {
      const advice = legacy.find ? "" : "; the build adds the legacy encodings where it sees `new TextDecoder(label)`";
      throw coded(new RangeError(`The "${name}" encoding is not supported${advice}`), "ERR_ENCODING_NOT_SUPPORTED");
    }
    this.#encoding = encoding;
    this.#isFatal = Boolean(fatal);
    this.#keepsMark = Boolean(ignoreBOM);
  }

  get encoding(): string {
    return this.#encoding.name;
  }

  get fatal(): boolean {
    return this.#isFatal;
  }

  get ignoreBOM(): boolean {
    return this.#keepsMark;
  }

  decode(input: AllowSharedBufferSource = new Uint8Array(), options?: TextDecodeOptions): string {
    const isLast = !dictionary(options, "the options of decode").stream;
    const bytes = bytesOf(input, "the input of decode");
    const { name, begin } = this.#encoding;
    const text = (this.#decode ??= begin(this.#isFatal))(bytes, isLast);
    const mayHaveMark = !this.#hasBegun && !this.#keepsMark && name.startsWith("utf-");
    this.#hasBegun = !isLast && (this.#hasBegun || text !== "");
    if (isLast) this.#decode = undefined;
    if (text === null) throw coded(new TypeError(`The encoded data was not valid for encoding ${name}`), "ERR_ENCODING_INVALID_ENCODED_DATA");
    return mayHaveMark ? withoutMark(text) : text;
  }
}
expose(TextDecoder, "TextDecoder");
