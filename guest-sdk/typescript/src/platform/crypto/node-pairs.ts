// What `node:crypto` does with pairs of keys: signatures, RSA-OAEP, and key agreement.

import { coded } from "../node/errors.js";
import { joined } from "../web/idl.js";
import { type AsymmetricKey, buildKey, CURVE_BYTES, generateKey, keyOfSecret, partsOf } from "./asymmetric.js";
import { call, holds } from "./library.js";
import { hashNamed } from "./node-hashes.js";
import { asymmetricOf, curveNamed, type Options, optionsOf } from "./node-keys.js";
import { buffer, bytes, callBack, chunk, integer, output, unsupported, withCode, Writes } from "./node-values.js";
import { drawSecret, spareEntropy } from "./random.js";

export const constants = {
  RSA_PKCS1_PADDING: 1,
  RSA_NO_PADDING: 3,
  RSA_PKCS1_OAEP_PADDING: 4,
  RSA_X931_PADDING: 5,
  RSA_PKCS1_PSS_PADDING: 6,
  RSA_PSS_SALTLEN_DIGEST: -1,
  RSA_PSS_SALTLEN_MAX_SIGN: -2,
  RSA_PSS_SALTLEN_AUTO: -2,
};

/** The hash, and the padding of RSA or the encoding of ECDSA, as the library takes them. */
function schemeOf(name: unknown, { kind }: AsymmetricKey, options: Options): [hash: string, form: string | number] {
  const { padding = constants.RSA_PKCS1_PADDING, saltLength = constants.RSA_PSS_SALTLEN_AUTO, dsaEncoding = "der" } = options;
  if (kind === "X25519") throw coded(Error, "ERR_OSSL_EVP_OPERATION_NOT_SUPPORTED_FOR_THIS_KEYTYPE", "a key of X25519 has no signatures");
  if (kind === "Ed25519") {
    if (name !== null && name !== undefined) throw coded(Error, "ERR_CRYPTO_UNSUPPORTED_OPERATION", "Ed25519 takes no hash: call sign(null, ..) or verify(null, ..)");
    return ["", ""];
  }
  const hash = hashNamed(name ?? "sha256");
  if (dsaEncoding !== "der" && dsaEncoding !== "ieee-p1363") throw coded(TypeError, "ERR_INVALID_ARG_VALUE", 'dsaEncoding must be "der" or "ieee-p1363"');
  if (kind !== "RSA") return [hash, dsaEncoding];
  if (padding === constants.RSA_PKCS1_PADDING) return [hash, "pkcs1"];
  if (padding !== constants.RSA_PKCS1_PSS_PADDING) throw unsupported(`a signature with the padding ${String(padding)}`, "use PKCS #1 or PSS");
  const length = integer(saltLength, "options.saltLength", -2);
  return [hash, length === constants.RSA_PSS_SALTLEN_DIGEST ? call("digest", hash, "", "").length : length < 0 ? "auto" : length];
}

function signed(name: unknown, data: Uint8Array, given: unknown): Buffer {
  if (!given) throw coded(Error, "ERR_CRYPTO_SIGN_KEY_REQUIRED", "No key provided to sign");
  const key = asymmetricOf(given, true);
  const values = [key.pkcs8!, ...schemeOf(name, key, optionsOf(given)), data];
  return buffer(key.kind === "RSA" ? call("rsa-sign", ...values, spareEntropy()) : call("sign", ...values));
}

function verified(name: unknown, data: Uint8Array, given: unknown, signature: Uint8Array): boolean {
  const key = asymmetricOf(given, false);
  return holds(key.kind === "RSA" ? "rsa-verify" : "verify", key.spki, ...schemeOf(name, key, optionsOf(given)), data, signature);
}

export function sign(name: unknown, data: unknown, key: unknown, callback?: unknown): Buffer | void {
  const run = (): Buffer => signed(name, bytes(data, "data"), key);
  return callback === undefined ? run() : callBack(callback, () => [run()]);
}

export function verify(name: unknown, data: unknown, key: unknown, signature: unknown, callback?: unknown): boolean | void {
  const run = (): boolean => verified(name, bytes(data, "data"), key, bytes(signature, "signature"));
  return callback === undefined ? run() : callBack(callback, () => [run()]);
}

abstract class Signed extends Writes {
  readonly #hash: string;
  #chunks: Uint8Array[] | undefined = [];

  constructor(name: unknown) {
    super();
    this.#hash = hashNamed(name, "algorithm");
  }

  #open(): Uint8Array[] {
    if (!this.#chunks) throw coded(Error, "ERR_CRYPTO_INVALID_STATE", "this object has been used; make a new one");
    return this.#chunks;
  }

  update(data: unknown, encoding?: unknown): this {
    this.#open().push(new Uint8Array(chunk(data, encoding)));
    return this;
  }

  protected finished(): [hash: string, data: Uint8Array] {
    const data = joined(this.#open());
    this.#chunks = undefined;
    return [this.#hash, data];
  }
}

export class Sign extends Signed {
  sign(key: unknown, encoding?: unknown): Buffer | string {
    return output(signed(...this.finished(), key), encoding);
  }
}

export class Verify extends Signed {
  verify(key: unknown, signature: unknown, encoding?: unknown): boolean {
    return verified(...this.finished(), key, bytes(signature, "signature", encoding));
  }
}

export function createSign(name: unknown): Sign {
  return new Sign(name);
}

export function createVerify(name: unknown): Verify {
  return new Verify(name);
}

function oaepOf(given: unknown, { kind }: AsymmetricKey, data: unknown): [hash: string, label: Uint8Array, data: Uint8Array] {
  const { padding = constants.RSA_PKCS1_OAEP_PADDING, oaepHash = "sha1", oaepLabel = "", encoding } = optionsOf(given);
  if (kind !== "RSA") throw coded(Error, "ERR_OSSL_EVP_OPERATION_NOT_SUPPORTED_FOR_THIS_KEYTYPE", `a key of ${kind} cannot encrypt`);
  if (padding !== constants.RSA_PKCS1_OAEP_PADDING) throw unsupported(`encryption with the padding ${String(padding)}`, "use RSA_PKCS1_OAEP_PADDING");
  return [hashNamed(oaepHash, "key.oaepHash"), bytes(oaepLabel, "key.oaepLabel", encoding), bytes(data, "buffer", encoding)];
}

export function publicEncrypt(given: unknown, data: unknown): Buffer {
  const key = asymmetricOf(given, false);
  return buffer(call("rsa-encrypt", key.spki, ...oaepOf(given, key, data), drawSecret(32, "publicEncrypt")));
}

export function privateDecrypt(given: unknown, data: unknown): Buffer {
  const key = asymmetricOf(given, true);
  return buffer(withCode("ERR_OSSL_RSA_OAEP_DECODING_ERROR", () => call("rsa-decrypt", key.pkcs8!, ...oaepOf(given, key, data), spareEntropy())));
}

export function diffieHellman({ privateKey, publicKey }: Options): Buffer {
  return buffer(call("agree", asymmetricOf(privateKey, true).pkcs8!, asymmetricOf(publicKey, false).spki));
}

export class ECDH {
  readonly #curve: string;
  /** A function, so that no check of a state prints the key. */
  #key = (): AsymmetricKey => {
    throw coded(Error, "ERR_CRYPTO_OPERATION_FAILED", "this ECDH has no keys yet; call generateKeys() or setPrivateKey()");
  };

  constructor(curve: unknown) {
    this.#curve = curveNamed(curve);
  }

  generateKeys(encoding?: unknown, format?: unknown): Buffer | string {
    const key = generateKey(this.#curve, drawSecret(32, "generateKeys"));
    this.#key = () => key;
    return this.getPublicKey(encoding, format);
  }

  setPrivateKey(secret: unknown, encoding?: unknown): this {
    const digits = bytes(secret, "key", encoding);
    const whole = joined([new Uint8Array(Math.max(0, CURVE_BYTES[this.#curve]! - digits.length)), digits]);
    const key = withCode("ERR_CRYPTO_INVALID_KEYTYPE", () => keyOfSecret(this.#curve, whole));
    this.#key = () => key;
    return this;
  }

  getPrivateKey(encoding?: unknown): Buffer | string {
    const secret = partsOf(this.#key())[1]!;
    return output(secret.subarray(secret.findIndex(Boolean)), encoding);
  }

  getPublicKey(encoding?: unknown, format: unknown = "uncompressed"): Buffer | string {
    const point = partsOf(this.#key())[0]!;
    if (format === "uncompressed") return output(point, encoding);
    if (format !== "compressed") throw unsupported(`a point in the format ${String(format)}`, 'use "uncompressed" or "compressed"');
    return output(Uint8Array.of(2 + (point.at(-1)! & 1), ...point.subarray(1, (point.length + 1) / 2)), encoding);
  }

  computeSecret(point: unknown, inputEncoding?: unknown, outputEncoding?: unknown): Buffer | string {
    const other = withCode("ERR_CRYPTO_ECDH_INVALID_PUBLIC_KEY", () => buildKey(this.#curve, bytes(point, "key", inputEncoding)));
    return output(call("agree", this.#key().pkcs8!, other.spki), outputEncoding);
  }
}

export function createECDH(curve: unknown): ECDH {
  return new ECDH(curve);
}
