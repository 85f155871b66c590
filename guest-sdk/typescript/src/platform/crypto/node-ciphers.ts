// The ciphers of `node:crypto`: AES in the modes ECB, CBC, CTR and GCM.

import { coded } from "../node/errors.js";
import { StringDecoder } from "../node/string_decoder.js";
import { joined } from "../web/idl.js";
import { BLOCK_BYTES, gcmOpen, padded } from "./aes.js";
import { call } from "./library.js";
import { type Options, secretOf } from "./node-keys.js";
import { buffer, bytes, chunk, text, unsupported, withCode, Writes } from "./node-values.js";

type Decoder = { encoding: string } & Record<"write" | "end", (bytes: Buffer) => string>;

export function getCiphers(): string[] {
  return [...[128, 192, 256].flatMap((bits) => ["cbc", "ctr", "ecb", "gcm"].map((mode) => `aes-${bits}-${mode}`)), "aes128", "aes192", "aes256"];
}

function wrongState(operation: string): Error {
  return coded(Error, "ERR_CRYPTO_INVALID_STATE", `Invalid state for operation ${operation}`);
}

function tagLength(length: unknown, wanted: unknown = length): number {
  if (length === wanted && [4, 8, 12, 13, 14, 15, 16].includes(length as number)) return length as number;
  throw coded(TypeError, "ERR_CRYPTO_INVALID_AUTH_TAG", `Invalid authentication tag length: ${String(length)}`);
}

class Aes extends Writes {
  readonly #mode: string;
  readonly #encrypts: boolean;
  /** A function, so that no check of a state prints the key. */
  readonly #key: () => Uint8Array;
  /** In CBC the last block of the ciphertext. */
  #iv: Uint8Array;
  /** In GCM all input so far. In ECB and CBC the input that waits for more. */
  #kept: Uint8Array[] = [];
  #offset = 0;
  readonly #additional: Uint8Array[] = [];
  readonly #tagLength: number | undefined;
  #tag: Uint8Array | undefined;
  #pads = true;
  #isDone = false;
  #decoder: Decoder | undefined;

  constructor(encrypts: boolean, name: unknown, key: unknown, iv: unknown, { encoding, authTagLength }: Options = {}) {
    super();
    const plain = text(name, "cipher").toLowerCase();
    if (!getCiphers().includes(plain)) {
      throw coded(Error, "ERR_CRYPTO_UNKNOWN_CIPHER", `the cipher ${plain} is not supported; there is AES in the modes GCM, CBC, CTR and ECB`);
    }
    const secret = secretOf(key, encoding);
    this.#encrypts = encrypts;
    this.#mode = plain.split("-")[2] ?? "cbc";
    this.#key = () => secret;
    this.#iv = new Uint8Array(iv === null ? [] : bytes(iv, "iv"));
    const fits = this.#mode === "gcm" ? this.#iv.length > 0 : this.#iv.length === (this.#mode === "ecb" ? 0 : BLOCK_BYTES);
    if (!fits) throw coded(TypeError, "ERR_CRYPTO_INVALID_IV", "Invalid initialization vector");
    if (8 * secret.length !== Number(/\d+/.exec(plain))) throw coded(RangeError, "ERR_CRYPTO_INVALID_KEYLEN", "Invalid key length");
    this.#tagLength = authTagLength === undefined || this.#mode !== "gcm" ? undefined : tagLength(authTagLength);
  }

  #blocks(data: Uint8Array): Uint8Array {
    const operation = `${this.#mode}-${this.#encrypts ? "encrypt" : "decrypt"}`;
    if (this.#mode === "ecb") return call(operation, this.#key(), data);
    const result = call(operation, this.#key(), this.#iv, data);
    if (data.length > 0) this.#iv = (this.#encrypts ? result : data).slice(-BLOCK_BYTES);
    return result;
  }

  #next(data: Uint8Array): Uint8Array {
    const offset = this.#offset;
    this.#offset += data.length;
    if (this.#mode === "ctr") return call("ctr", this.#key(), this.#iv, offset, data);
    this.#kept.push(new Uint8Array(data));
    if (this.#mode === "gcm") return call("gcm-stream", this.#key(), this.#iv, offset, data);
    const all = joined(this.#kept);
    // The last block may turn out to be the padding.
    const rest = all.length % BLOCK_BYTES || (this.#pads && !this.#encrypts ? Math.min(all.length, BLOCK_BYTES) : 0);
    this.#kept = [all.slice(all.length - rest)];
    return this.#blocks(all.subarray(0, all.length - rest));
  }

  #last(): Uint8Array {
    const kept = joined(this.#kept.splice(0));
    if (this.#mode === "gcm") {
      const values = [this.#key(), this.#iv, joined(this.#additional), kept] as const;
      if (this.#encrypts) this.#tag = call("gcm-seal", ...values).slice(kept.length, kept.length + (this.#tagLength ?? BLOCK_BYTES));
      else gcmOpen(...values, this.#tag ?? new Uint8Array());
    }
    if (this.#mode === "gcm" || this.#mode === "ctr") return new Uint8Array();
    if (this.#pads && this.#encrypts) return this.#blocks(padded(kept));
    if (this.#pads ? kept.length !== BLOCK_BYTES : kept.length % BLOCK_BYTES !== 0) {
      throw coded(Error, "ERR_OSSL_WRONG_FINAL_BLOCK_LENGTH", "wrong final block length");
    }
    return this.#pads ? withCode("ERR_OSSL_BAD_DECRYPT", () => call("unpad", this.#blocks(kept))) : this.#blocks(kept);
  }

  /** A character, or a group of base64, may lie across two calls. */
  #shown(result: Uint8Array, encoding: unknown): Buffer | string {
    if (!encoding || encoding === "buffer") return buffer(result);
    const decoder = Reflect.construct(StringDecoder, [encoding]) as Decoder;
    if ((this.#decoder ??= decoder).encoding !== decoder.encoding) throw new Error("Cannot change encoding");
    return this.#decoder[this.#isDone ? "end" : "write"](buffer(result));
  }

  update(data: unknown, inputEncoding?: unknown, outputEncoding?: unknown): Buffer | string {
    if (this.#isDone) throw new Error("Trying to add data in unsupported state");
    return this.#shown(this.#next(chunk(data, inputEncoding)), outputEncoding);
  }

  final(encoding?: unknown): Buffer | string {
    if (this.#isDone) throw wrongState("final");
    this.#isDone = true;
    return this.#shown(this.#last(), encoding);
  }

  setAutoPadding(pads?: unknown): this {
    if (this.#isDone) throw wrongState("setAutoPadding");
    this.#pads = Boolean(pads);
    return this;
  }

  setAAD(data: unknown, options?: Options): this {
    if (this.#mode !== "gcm" || this.#isDone || this.#offset > 0) throw wrongState("setAAD");
    this.#additional.push(new Uint8Array(bytes(data, "aadbuf", options?.["encoding"])));
    return this;
  }

  getAuthTag(): Buffer {
    if (!this.#encrypts || !this.#tag) throw wrongState("getAuthTag");
    return buffer(this.#tag.slice());
  }

  setAuthTag(tag: unknown, encoding?: unknown): this {
    if (this.#mode !== "gcm" || this.#encrypts || this.#isDone || this.#tag) throw wrongState("setAuthTag");
    const copy = new Uint8Array(bytes(tag, "buffer", encoding));
    tagLength(copy.length, this.#tagLength);
    this.#tag = copy;
    return this;
  }

  override write(): never {
    throw unsupported("a cipher as a stream", "call update() for each chunk, and then final()");
  }

  override end(): never {
    this.write();
  }
}

export class Cipheriv extends Aes {
  constructor(name: unknown, key: unknown, iv: unknown, options?: Options) {
    super(true, name, key, iv, options);
  }
}

export class Decipheriv extends Aes {
  constructor(name: unknown, key: unknown, iv: unknown, options?: Options) {
    super(false, name, key, iv, options);
  }
}

export function createCipheriv(name: unknown, key: unknown, iv: unknown, options?: Options): Cipheriv {
  return new Cipheriv(name, key, iv, options);
}

export function createDecipheriv(name: unknown, key: unknown, iv: unknown, options?: Options): Decipheriv {
  return new Decipheriv(name, key, iv, options);
}
