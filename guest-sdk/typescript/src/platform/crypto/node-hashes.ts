// The hashes of `node:crypto`, and what is built on them.

import { Buffer } from "../node/buffer.js";
import { coded, wrongType } from "../node/errors.js";
import { bytesOf, isBufferSource, joined } from "../web/idl.js";
import { call, holds } from "./library.js";
import { secretOf } from "./node-keys.js";
import { buffer, bytes, callBack, chunk, integer, output, text, withCode, Writes } from "./node-values.js";

/** A hash collects so many bytes before it calls the library. */
const PENDING_BYTES_MAX = 16_384;

export function getHashes(): string[] {
  return ["md5", "ripemd160", "sha1", "sha224", "sha256", "sha3-224", "sha3-256", "sha3-384", "sha3-512", "sha384", "sha512", "sha512-224", "sha512-256"];
}

/** As the library calls it. OpenSSL has several names for each. */
export function hashNamed(name: unknown, argument = "digest"): string {
  const plain = text(name, argument)
    .toLowerCase()
    .replace(/^(rsa-|ssl3-)|withrsa(encryption)?$/g, "")
    .replace(/^sha2?-/, "sha")
    .replace("/", "-")
    .replace(/^(ripemd|rmd160|ripemd-160)$/, "ripemd160");
  if (getHashes().includes(plain)) return plain;
  const message = `the hash ${name as string} is not supported; there are ${getHashes().join(", ")}`;
  throw argument === "digest" ? coded(TypeError, "ERR_CRYPTO_INVALID_DIGEST", message) : new Error(message);
}

function finalized(): Error {
  return coded(Error, "ERR_CRYPTO_HASH_FINALIZED", "Digest already called");
}

abstract class Digests extends Writes {
  #encoding: unknown;
  #isRead = false;
  #hasEnded = false;

  abstract digest(encoding?: unknown): Buffer | string;

  override end(data?: unknown, encoding?: unknown): this {
    this.#hasEnded = true;
    return super.end(data, encoding);
  }

  setEncoding(encoding: unknown): this {
    this.#encoding = encoding;
    return this;
  }

  read(): Buffer | string | null {
    if (!this.#hasEnded || this.#isRead) return null;
    this.#isRead = true;
    return this.digest(this.#encoding);
  }
}

export class Hash extends Digests {
  readonly #name: string;
  /** The library's, after all that is not pending. Null after the digest. */
  #state: Uint8Array | null = new Uint8Array();
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;

  constructor(name: unknown) {
    super();
    this.#name = hashNamed(name, "algorithm");
  }

  #flushed(operation: "absorb" | "digest"): Uint8Array {
    if (!this.#state) throw finalized();
    this.#pendingBytes = 0;
    return call(operation, this.#name, this.#state, joined(this.#pending.splice(0)));
  }

  update(data: unknown, encoding?: unknown): this {
    if (!this.#state) throw finalized();
    // The caller may fill its buffer again.
    const copy = new Uint8Array(chunk(data, encoding));
    this.#pending.push(copy);
    this.#pendingBytes += copy.length;
    if (this.#pendingBytes > PENDING_BYTES_MAX) this.#state = this.#flushed("absorb");
    return this;
  }

  digest(encoding?: unknown): Buffer | string {
    const digest = this.#flushed("digest");
    this.#state = null;
    return output(digest, encoding);
  }

  copy(): Hash {
    const copy = new Hash(this.#name);
    copy.#state = this.#state = this.#flushed("absorb");
    return copy;
  }
}

export class Hmac extends Digests {
  readonly #name: string;
  /** A function, so that no check of a state prints the key. Null after the digest. */
  #mac: ((data: Uint8Array) => Uint8Array) | null;
  readonly #chunks: Uint8Array[] = [];

  constructor(name: unknown, key: unknown, options?: { encoding?: unknown }) {
    super();
    this.#name = hashNamed(name, "hmac");
    const secret = secretOf(key, options?.encoding);
    this.#mac = (data) => call("hmac", this.#name, secret, data);
  }

  update(data: unknown, encoding?: unknown): this {
    if (!this.#mac) throw finalized();
    this.#chunks.push(new Uint8Array(chunk(data, encoding)));
    return this;
  }

  digest(encoding?: unknown): Buffer | string {
    const mac = this.#mac?.(joined(this.#chunks.splice(0))) ?? new Uint8Array();
    this.#mac = null;
    return output(mac, encoding);
  }
}

export function createHash(name: unknown): Hash {
  return new Hash(name);
}

export function createHmac(name: unknown, key: unknown, options?: { encoding?: unknown }): Hmac {
  return new Hmac(name, key, options);
}

export function hash(name: unknown, data: unknown, encoding: unknown = "hex"): Buffer | string {
  if (text(encoding, "outputEncoding") !== "buffer" && !Buffer.isEncoding(encoding as string)) {
    throw coded(TypeError, "ERR_INVALID_ARG_VALUE", `The argument 'outputEncoding' is invalid. Received '${encoding as string}'`);
  }
  return output(call("digest", hashNamed(name, "algorithm"), "", chunk(data)), encoding);
}

export function timingSafeEqual(...values: unknown[]): boolean {
  const [one, other] = [values[0], values[1]].map((value, at) => {
    if (!isBufferSource(value)) throw wrongType(`buf${at + 1}`, "an instance of ArrayBuffer, Buffer, TypedArray, or DataView", value);
    return bytesOf(value, "");
  }) as [Uint8Array, Uint8Array];
  if (one.length !== other.length) throw coded(RangeError, "ERR_CRYPTO_TIMING_SAFE_EQUAL_LENGTH", "Input buffers must have the same byte length");
  return holds("equal", one, other);
}

export function pbkdf2Sync(password: unknown, salt: unknown, iterations: unknown, length: unknown, digest: unknown): Buffer {
  const values = [bytes(password, "password"), bytes(salt, "salt"), integer(iterations, "iterations", 1), integer(length, "keylen")];
  return buffer(call("pbkdf2", hashNamed(digest), ...values));
}

export function pbkdf2(password: unknown, salt: unknown, iterations: unknown, length: unknown, digest: unknown, callback: unknown): void {
  callBack(callback, () => [pbkdf2Sync(password, salt, iterations, length, digest)]);
}

export function hkdfSync(digest: unknown, key: unknown, salt: unknown, info: unknown, length: unknown): ArrayBuffer {
  const [name, wanted] = [hashNamed(digest), integer(length, "length")];
  if (wanted > 255 * call("digest", name, "", "").length) throw coded(RangeError, "ERR_CRYPTO_INVALID_KEYLEN", "Invalid key length");
  return call("hkdf", name, secretOf(key), bytes(salt, "salt"), bytes(info, "info"), wanted).buffer;
}

export function hkdf(digest: unknown, key: unknown, salt: unknown, info: unknown, length: unknown, callback: unknown): void {
  callBack(callback, () => [hkdfSync(digest, key, salt, info, length)]);
}

export function scryptSync(password: unknown, salt: unknown, length: unknown, options?: Record<string, unknown>): Buffer {
  const invalid = (why: string): Error => coded(RangeError, "ERR_CRYPTO_INVALID_SCRYPT_PARAMS", `Invalid scrypt params: ${why}`);
  const option = (short: string, long: string, usual: number, most = 2 ** 32 - 1): number => {
    const [one, other] = [options?.[short], options?.[long]];
    if (one !== undefined && other !== undefined) throw coded(Error, "ERR_CRYPTO_SCRYPT_INVALID_PARAMETER", `give ${short} or ${long}, not both`);
    return integer(one ?? other ?? 0, short, 0, most) || usual;
  };
  const [input, wanted] = [[bytes(password, "password"), bytes(salt, "salt")], integer(length, "keylen")];
  const [n, r, p] = [option("N", "cost", 16_384), option("r", "blockSize", 8), option("p", "parallelization", 1)];
  const log = 31 - Math.clz32(n);
  if (n < 2 || 2 ** log !== n || log >= 16 * r) throw invalid("N must be a power of 2, above 1 and below 2^(16 r)");
  const needed = 128 * r * (n + 2 + p);
  if (needed > option("maxmem", "", 32 << 20, Number.MAX_SAFE_INTEGER)) throw invalid(`memory limit exceeded; they need a maxmem of ${needed}`);
  if (needed > 2 ** 30) throw invalid("they need more than the 1 GiB that a function can have");
  return buffer(wanted === 0 ? new Uint8Array() : withCode("ERR_CRYPTO_INVALID_SCRYPT_PARAMS", () => call("scrypt", ...input, log, r, p, wanted)));
}

export function scrypt(password: unknown, salt: unknown, length: unknown, ...rest: unknown[]): void {
  callBack(rest.pop(), () => [scryptSync(password, salt, length, rest[0] as Record<string, unknown>)]);
}
