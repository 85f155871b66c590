import { utf8 } from "#codec";
import { bytesOf, expose } from "./idl.js";
import { TextDecoder as Decoder } from "./text-decoder.js";
import { Transform } from "./transform.js";

export class TextEncoderStream extends Transform<string, Uint8Array> {
  constructor() {
    // The first half of a surrogate pair waits for the next chunk.
    let kept = "";
    const step = (chunk: string) => {
      const text = `${kept}${chunk}`;
      kept = (text.charCodeAt(text.length - 1) & 0xfc00) === 0xd800 ? text.slice(-1) : "";
      return [utf8(kept ? text.slice(0, -1) : text)];
    };
    super(step, () => [utf8(kept)]);
  }

  get encoding(): string {
    return "utf-8";
  }
}
expose(TextEncoderStream, "TextEncoderStream");

export class TextDecoderStream extends Transform<AllowSharedBufferSource, string> {
  readonly #decoder: Decoder;

  constructor(label: string = "utf-8", options?: TextDecoderOptions) {
    // The build would take `new` with a variable label for a use of the legacy encodings.
    const decoder = Reflect.construct(Decoder, [label, options]);
    super(
      (chunk) => [decoder.decode(bytesOf(chunk, "a chunk of a TextDecoderStream"), { stream: true })],
      () => [decoder.decode()],
    );
    this.#decoder = decoder;
  }

  get encoding(): string {
    return this.#decoder.encoding;
  }

  get fatal(): boolean {
    return this.#decoder.fatal;
  }

  get ignoreBOM(): boolean {
    return this.#decoder.ignoreBOM;
  }
}
expose(TextDecoderStream, "TextDecoderStream");
