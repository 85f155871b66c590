import { utf8 } from "#codec";
import { bytesOf, CLONE, dictionary, expose, INSPECT, isBufferSource, joined, oneOf, required, scalars, sequence } from "./idl.js";
import { streamOf } from "./streams.js";
import { lenientText, withoutMark } from "./utf8.js";

/** They must not be changed. */
export let contentsOf: (blob: Blob) => Uint8Array;

const typeOf = (value: unknown = "") => (/^[ -~]*$/.test((value = `${value}`)) ? (value as string).toLowerCase() : "");

/** Web IDL's `[Clamp]`: halves go to the even neighbour. */
function rounded(value: number): number {
  const number = +value || 0;
  return Math.abs(number % 1) === 0.5 ? 2 * Math.round(number / 2) : Math.round(number);
}

/** The parts of a Blob that the platform makes, which need neither checks nor a copy. */
class Owned {
  constructor(readonly bytes: Uint8Array) {}
}

export function fileWith(bytes: Uint8Array, name: string, type: string): File {
  return new File(new Owned(bytes), name, { type });
}

export class Blob {
  #bytes: Uint8Array;
  readonly #type: string;

  static {
    contentsOf = (blob) => blob.#bytes;
  }

  constructor(parts: Iterable<unknown> | Owned = [], options: BlobPropertyBag | undefined = undefined) {
    if (parts instanceof Owned) {
      this.#bytes = parts.bytes;
      this.#type = typeOf(options?.type);
      return;
    }
    const given = sequence(parts, "the parts of a Blob").map((part) => (part instanceof Blob || isBufferSource(part) ? part : `${part}`));
    const { endings = "transparent", type } = dictionary(options, "the options of a Blob");
    const isNative = oneOf(endings, ["transparent", "native"], "endings") === "native";
    const bytes = (part: (typeof given)[number]) => {
      if (typeof part === "string") return utf8(isNative ? part.replace(/\r\n?/g, "\n") : part);
      return part instanceof Blob ? part.#bytes : bytesOf(part, "a part");
    };
    this.#bytes = given.length === 1 && !isBufferSource(given[0]) ? bytes(given[0]!) : joined(given.map(bytes));
    this.#type = typeOf(type);
  }

  get size(): number {
    return this.#bytes.length;
  }

  get type(): string {
    return this.#type;
  }

  slice(start = 0, end = Infinity, type = ""): Blob {
    const blob = new Blob([], { type });
    blob.#bytes = this.#bytes.subarray(rounded(start), rounded(end));
    return blob;
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    return this.#bytes.slice().buffer;
  }

  async bytes(): Promise<Uint8Array> {
    return this.#bytes.slice();
  }

  async text(): Promise<string> {
    return withoutMark(lenientText(this.#bytes));
  }

  stream(): ReturnType<typeof streamOf> {
    return streamOf(() => this.#bytes.slice());
  }

  [CLONE](): Blob {
    return new Blob([this], { type: this.#type });
  }

  [INSPECT](): string {
    return `Blob { size: ${this.size}, type: ${JSON.stringify(this.#type)} }`;
  }
}
expose(Blob, "Blob");

export class File extends Blob {
  readonly #name: string;
  readonly #lastModified: number;

  constructor(parts: Iterable<unknown> | Owned, name: string, options: FilePropertyBag | undefined = undefined) {
    required(arguments.length, 2, "File");
    super(parts instanceof Owned ? parts : sequence(parts, "the parts of a File"), options);
    this.#name = scalars(name);
    const time = options?.lastModified;
    this.#lastModified = time === undefined ? Date.now() : Math.trunc(+time) || 0;
  }

  get name(): string {
    return this.#name;
  }

  get lastModified(): number {
    return this.#lastModified;
  }

  override [CLONE](): File {
    return new File([this], this.#name, { type: this.type, lastModified: this.#lastModified });
  }

  override [INSPECT](): string {
    return `File { name: ${JSON.stringify(this.#name)}, size: ${this.size}, type: ${JSON.stringify(this.type)} }`;
  }
}
expose(File, "File");
