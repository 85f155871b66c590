// `KeyObject` of `node:crypto`, and the forms in which its functions take keys.

import { coded, wrongType } from "../node/errors.js";
import { CLONE, INSPECT, isBufferSource, isObject } from "../web/idl.js";
import type { Material } from "./algorithm.js";
import { type AsymmetricKey, CURVE_BYTES, encoded, fromBase64, fromJwk, generateKey as generate, publicOf, readKey, sizeOfRsa, toBase64Url, toJwk } from "./asymmetric.js";
import { innerOf, isCryptoKey, typeOf } from "./key.js";
import { call, failingAs, holds } from "./library.js";
import { buffer, bytes, callBack, integer, text, unsupported, withCode } from "./node-values.js";
import { drawSecret } from "./random.js";

export type Options = Record<string, unknown>;

const CURVES = { "P-256": "prime256v1", "P-384": "secp384r1", "P-521": "secp521r1" } as Record<string, string | undefined>;

/** By the names that the library has for these formats. */
const LABELS = {
  spki: "PUBLIC KEY",
  "pkcs1-public": "RSA PUBLIC KEY",
  certificate: "CERTIFICATE",
  pkcs8: "PRIVATE KEY",
  pkcs1: "RSA PRIVATE KEY",
  sec1: "EC PRIVATE KEY",
} as Record<string, string>;

/** Not in fields, not even private ones, since the checks of a state print those. */
const MATERIALS = /* @__PURE__ */ new WeakMap<object, Material>();

function invalid(name: string, value: unknown): Error {
  return coded(TypeError, "ERR_INVALID_ARG_VALUE", `The property '${name}' is invalid. Received ${String(value)}`);
}

function wrongKey(material: Material, wanted: string): Error {
  return coded(TypeError, "ERR_CRYPTO_INVALID_KEY_OBJECT_TYPE", `Invalid key object type ${typeOf({ material })}, expected ${wanted}.`);
}

function noPassphrase(): Error {
  return unsupported("a key with a passphrase", "decrypt it with `openssl pkey`, and keep it as a secret");
}

function objectOf(material: Material): KeyObject {
  // In the class these would keep it, and so the library, in every bundle that imports this file.
  const key = Object.create(KeyObject.prototype, {
    [CLONE]: { value: () => objectOf(material) },
    [INSPECT]: { value: () => `KeyObject { type: '${typeOf({ material })}' }` },
    [Symbol.toStringTag]: { value: "KeyObject" },
  }) as KeyObject;
  MATERIALS.set(key, material);
  return key;
}

function materialOf(key: unknown): Material | undefined {
  return isCryptoKey(key) ? innerOf(key).material : MATERIALS.get(key as object);
}

export class KeyObject {
  constructor() {
    throw coded(TypeError, "ERR_INVALID_ARG_TYPE", "a KeyObject is made by createSecretKey, createPublicKey or createPrivateKey");
  }

  static from(key: unknown): KeyObject {
    return objectOf(innerOf(key).material);
  }

  get type(): string {
    return typeOf({ material: materialOf(this)! });
  }

  get symmetricKeySize(): number | undefined {
    const material = materialOf(this);
    return material instanceof Uint8Array ? material.length : undefined;
  }

  get asymmetricKeyType(): string | undefined {
    const { kind } = materialOf(this) as Partial<AsymmetricKey>;
    return kind && (CURVES[kind] ? "ec" : kind.toLowerCase());
  }

  get asymmetricKeyDetails(): object | undefined {
    const material = materialOf(this)!;
    if (material instanceof Uint8Array) return undefined;
    if (material.kind !== "RSA") return CURVES[material.kind] ? { namedCurve: CURVES[material.kind] } : {};
    const { modulusLength, publicExponent } = sizeOfRsa(material);
    return { modulusLength, publicExponent: publicExponent.reduce((sum, byte) => sum * 256n + BigInt(byte), 0n) };
  }

  equals(other: unknown): boolean {
    if (!(other instanceof KeyObject)) throw wrongType("otherKeyObject", "an instance of KeyObject", other);
    const [one, two] = [this, other].map((key) => materialOf(key)!).map((it) => (it instanceof Uint8Array ? it : it.spki));
    return this.type === other.type && holds("equal", one!, two!);
  }

  export(options?: Options): Buffer | string | JsonWebKey {
    const material = materialOf(this)!;
    if (!(material instanceof Uint8Array)) return written(material, options);
    if (options?.["format"] === "jwk") return { kty: "oct", k: toBase64Url(material) };
    if ((options?.["format"] ?? "buffer") !== "buffer") throw invalid("options.format", options!["format"]);
    return buffer(material.slice());
  }
}

function written(key: AsymmetricKey, options: Options | undefined): Buffer | string | JsonWebKey {
  if (!isObject(options)) throw wrongType("options", "of type object", options);
  const { format, type, cipher, passphrase } = options;
  if (key.pkcs8 && (cipher ?? passphrase) !== undefined) throw noPassphrase();
  if (format === "jwk") return toJwk(key);
  if (format !== "pem" && format !== "der") throw invalid("options.format", format);
  const [usual, usualDer] = encoded(key);
  if (type !== usual && type !== "pkcs1" && !(type === "sec1" && key.pkcs8)) throw invalid("options.type", type);
  if ((type === "pkcs1" && key.kind !== "RSA") || (type === "sec1" && !CURVES[key.kind])) {
    throw coded(Error, "ERR_CRYPTO_INCOMPATIBLE_KEY_OPTIONS", `a key of ${key.kind} has no encoding ${type}`);
  }
  const der = buffer(type === usual ? usualDer.slice() : call("inner", usual, usualDer));
  if (format === "der") return der;
  const label = LABELS[type === "pkcs1" && !key.pkcs8 ? "pkcs1-public" : (type as string)];
  return `-----BEGIN ${label}-----\n${der.toString("base64").replace(/.{1,64}/g, "$&\n")}-----END ${label}-----\n`;
}

function fromPem(pem: string, wantsPrivate: boolean): AsymmetricKey {
  if (/ENCRYPTED PRIVATE KEY-----|Proc-Type: 4,ENCRYPTED/.test(pem)) throw noPassphrase();
  for (const [format, label] of Object.entries(LABELS)) {
    if (wantsPrivate && !label.includes("PRIVATE")) continue;
    const body = pem.split(`-----BEGIN ${label}-----`)[1]?.split(`-----END ${label}-----`)[0];
    if (body?.startsWith("\\n")) throw new Error('the key has the two characters "\\n" where its lines should end; replace them');
    if (body) return readKey(format, fromBase64(body, "the key"));
  }
  throw new Error(`the text has no ${wantsPrivate ? "private " : ""}key in PEM`);
}

function fromDer(der: Uint8Array, type: unknown, wantsPrivate: boolean): AsymmetricKey {
  if (type !== "pkcs8" && type !== "pkcs1" && type !== "sec1" && (type !== "spki" || wantsPrivate)) throw invalid("options.type", type);
  // A private key begins with its version, which is an integer of one byte.
  const begin = der[1]! > 128 ? 2 + der[1]! - 128 : 2;
  return readKey(type === "pkcs1" && !wantsPrivate && der[begin + 1] !== 1 ? "pkcs1-public" : type, der);
}

/** The options that come with a key, such as its padding. */
export function optionsOf(key: unknown): Options {
  return isObject(key) && !isBufferSource(key) && !materialOf(key) ? (key as Options) : { key };
}

/** It may be private if that is not wanted. */
export function asymmetricOf(given: unknown, wantsPrivate: boolean): AsymmetricKey {
  const { key, format = "pem", type, encoding } = optionsOf(given);
  const material = materialOf(key);
  if (material instanceof Uint8Array || (material && wantsPrivate && !material.pkcs8)) throw wrongKey(material, wantsPrivate ? "private" : "private or public");
  if (material) return material;
  if (format === "jwk") {
    if (!isObject(key)) throw wrongType("key.key", "of type object", key);
    return failingAs((message) => coded(TypeError, "ERR_CRYPTO_INVALID_JWK", message), () => fromJwk(key, wantsPrivate));
  }
  if (format !== "pem" && format !== "der") throw invalid("options.format", format);
  const data = bytes(key, "key", encoding);
  return withCode("ERR_OSSL_UNSUPPORTED", () => (format === "pem" ? fromPem(buffer(data).toString("latin1"), wantsPrivate) : fromDer(data, type, wantsPrivate)));
}

/** A copy of its bytes. */
export function secretOf(key: unknown, encoding?: unknown): Uint8Array<ArrayBuffer> {
  const material = materialOf(key);
  if (material && !(material instanceof Uint8Array)) throw wrongKey(material, "secret");
  return new Uint8Array(material ?? bytes(key, "key", encoding));
}

export function createSecretKey(key: unknown, encoding?: unknown): KeyObject {
  return objectOf(new Uint8Array(bytes(key, "key", encoding)));
}

export function createPublicKey(key: unknown): KeyObject {
  const material = materialOf(optionsOf(key)["key"]);
  if (material && typeOf({ material }) !== "private") throw wrongKey(material, "private");
  return objectOf(publicOf(asymmetricOf(key, false)));
}

export function createPrivateKey(key: unknown): KeyObject {
  if (materialOf(optionsOf(key)["key"])) throw wrongType("key", "a text, bytes or a JWK", key);
  return objectOf(asymmetricOf(key, true));
}

export function getCurves(): string[] {
  return Object.values(CURVES) as string[];
}

/** As the library calls it. */
export function curveNamed(name: unknown): string {
  const curve = Object.keys(CURVE_BYTES).find((curve) => curve === name || CURVES[curve] === text(name, "curve"));
  if (curve) return curve;
  throw coded(TypeError, "ERR_CRYPTO_INVALID_CURVE", `the curve ${name as string} is not supported; there are ${getCurves().join(", ")}`);
}

function generated(type: string, { modulusLength, publicExponent = 0x10001, namedCurve }: Options): AsymmetricKey {
  const seed = drawSecret(32, "generateKeyPair");
  if (type === "ec") return generate(curveNamed(namedCurve), seed);
  if (type === "ed25519" || type === "x25519") return generate(type === "x25519" ? "X25519" : "Ed25519", seed);
  if (type !== "rsa") throw coded(TypeError, "ERR_INVALID_ARG_VALUE", `keys of the type ${type} are not supported; there are rsa, ec, ed25519 and x25519`);
  const exponent = integer(publicExponent, "options.publicExponent", 0, 2 ** 32 - 1);
  return generate("RSA", seed, integer(modulusLength, "options.modulusLength"), Uint8Array.of(exponent >>> 24, exponent >>> 16, exponent >>> 8, exponent));
}

export function generateKeyPairSync(type: unknown, options: Options = {}): { publicKey: unknown; privateKey: unknown } {
  const key = generated(text(type, "type"), options);
  const shown = (key: AsymmetricKey, encoding: unknown): unknown => (encoding ? written(key, encoding as Options) : objectOf(key));
  return { publicKey: shown(publicOf(key), options["publicKeyEncoding"]), privateKey: shown(key, options["privateKeyEncoding"]) };
}

export const generateKeyPair = /* @__PURE__ */ (() =>
  Object.assign((type: unknown, ...rest: unknown[]): void => callBack(rest.pop(), () => Object.values(generateKeyPairSync(type, rest[0] as Options))), {
    [Symbol.for("nodejs.util.promisify.custom")]: async (type: unknown, options?: Options) => generateKeyPairSync(type, options),
  }))();

export function generateKeySync(type: unknown, options: Options): KeyObject {
  if (text(type, "type") !== "hmac" && type !== "aes") throw invalid("type", type);
  const length = options["length"];
  if (type === "aes" && length !== 128 && length !== 192 && length !== 256) throw invalid("options.length", length);
  return objectOf(drawSecret(integer(length, "options.length", 8) >> 3, "generateKey"));
}

export function generateKey(type: unknown, options: Options, callback: unknown): void {
  callBack(callback, () => [generateKeySync(type, options)]);
}
