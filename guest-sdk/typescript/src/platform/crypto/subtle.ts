// `crypto.subtle`, after the Web Cryptography API. Each operation is done before its promise is returned.

import { textOf, utf8 } from "#codec";
import { expose, INTERNAL, internal, isBufferSource, isObject, oneOf, required, sequence, wrongType } from "../web/idl.js";
import { type Algorithm, copyOf, failure, type Given, givenOf, hashOf, inLibrary, nameIn } from "./algorithm.js";
import { type AsymmetricKey, publicOf } from "./asymmetric.js";
import { installSubtle } from "./crypto.js";
import { type CryptoKey, type Inner, innerOf, keyOf, typeOf } from "./key.js";
import { type Bytes, call } from "./library.js";
import { PAIR_ALGORITHMS } from "./pair-algorithms.js";
import { SECRET_ALGORITHMS } from "./secret-algorithms.js";

const ALGORITHMS = new Map([...SECRET_ALGORITHMS, ...PAIR_ALGORITHMS].map((it) => [it.name.toUpperCase(), it as Algorithm]));
const USAGES = ["encrypt", "decrypt", "sign", "verify", "deriveKey", "deriveBits", "wrapKey", "unwrapKey"];

/** The algorithm that a caller names, if it has one of the operations. */
function find(named: unknown, ...operations: (keyof Algorithm)[]): [Algorithm, Given] {
  const given = givenOf(named);
  const algorithm = ALGORITHMS.get(nameIn(given));
  if (algorithm && operations.some((operation) => algorithm[operation])) return [algorithm, given];
  throw failure("NotSupportedError", `the algorithm ${String(given["name"])} is not supported${algorithm ? " for this operation" : ""}`);
}

function usable(key: unknown, algorithm: Algorithm, usage: string): Inner {
  const inner = innerOf(key);
  if (inner.algorithm.name !== algorithm.name) throw failure("InvalidAccessError", `the key is one of ${inner.algorithm.name}, not of ${algorithm.name}`);
  if (!inner.usages.includes(usage)) throw failure("InvalidAccessError", `"${usage}" is not among the usages of the key`);
  return inner;
}

function usagesOf(usages: unknown): string[] {
  return [...new Set(sequence(usages as unknown[], "the usages").map((usage) => oneOf(usage, USAGES, "a usage")))];
}

function formatOf(format: unknown): KeyFormat {
  return oneOf(format, ["raw", "pkcs8", "spki", "jwk"], "the format");
}

function checkUsages(name: string, usages: readonly string[], allowed: readonly string[]): void {
  const wrong = usages.find((usage) => !allowed.includes(usage));
  if (wrong) throw failure("SyntaxError", `this key of ${name} cannot have the usage "${wrong}"`);
}

function withUsage(inner: Inner): CryptoKey {
  const type = typeOf(inner);
  if (type !== "public" && inner.usages.length === 0) throw failure("SyntaxError", `a ${type} key needs a usage`);
  return keyOf(inner);
}

/** Whether a JWK allows what the caller wants of it. */
function checkJwk(jwk: JsonWebKey, algorithm: Algorithm, { extractable, usages, algorithm: ofKey }: Inner): void {
  const refuse = (name: string, why: string): DOMException => failure("DataError", `"${name}" of the JWK ${why}`);
  const use = algorithm.sign ? "sig" : "enc";
  if (usages.length > 0 && jwk.use !== undefined && jwk.use !== use) throw refuse("use", `must be "${use}"`);
  if (jwk.key_ops !== undefined) {
    const allowed = sequence(jwk.key_ops, '"key_ops" of the JWK').map(String);
    if (USAGES.some((usage) => allowed.indexOf(usage) !== allowed.lastIndexOf(usage))) throw refuse("key_ops", "has a usage twice");
    const wrong = usages.find((usage) => !allowed.includes(usage));
    if (wrong) throw refuse("key_ops", `does not allow "${wrong}"`);
  }
  if (extractable && jwk.ext !== undefined && !jwk.ext) throw refuse("ext", "does not let the key be extractable");
  const names = algorithm.jwkNames?.(ofKey);
  if (jwk.alg !== undefined && names && !names.includes(jwk.alg)) throw refuse("alg", `must be "${names.find(Boolean)}"`);
}

function imported(format: KeyFormat, data: Bytes | JsonWebKey, [algorithm, given]: [Algorithm, Given], extractable: boolean, usages: string[]): CryptoKey {
  const isPrivate = format === "pkcs8" || (format === "jwk" && (data as JsonWebKey).d !== undefined);
  checkUsages(algorithm.name, usages, algorithm.usages.secret ?? algorithm.usages[isPrivate ? "private" : "public"]!);
  if (extractable && !algorithm.write) throw failure("SyntaxError", `a key of ${algorithm.name} cannot be extractable`);
  const [ofKey, material] = algorithm.read(given, format, data);
  const inner = { algorithm: ofKey, extractable, usages, material };
  if (format === "jwk") checkJwk(data as JsonWebKey, algorithm, inner);
  return withUsage(inner);
}

function exported(format: KeyFormat, inner: Inner): Bytes | JsonWebKey {
  if (!inner.extractable) throw failure("InvalidAccessError", "the key is not extractable");
  const algorithm = ALGORITHMS.get(inner.algorithm.name.toUpperCase())!;
  const written = algorithm.write!(inner, format);
  if (format !== "jwk") return written;
  const alg = algorithm.jwkNames?.(inner.algorithm)[0];
  return { key_ops: [...inner.usages], ext: true, ...(written as JsonWebKey), ...(alg && { alg }) };
}

function parsedJwk(bytes: Bytes): JsonWebKey {
  try {
    const jwk: unknown = JSON.parse(textOf(bytes)!);
    if (isObject(jwk)) return jwk;
  } catch {
    // The error of JSON.parse could quote the key.
  }
  throw failure("DataError", "the unwrapped key is no JWK");
}

function run(operation: "encrypt" | "decrypt" | "sign", count: number, named: unknown, key: unknown, data: unknown): ArrayBuffer {
  required(count, 3, operation);
  const [bytes, [algorithm, given]] = [copyOf(data, "the data"), find(named, operation)];
  return algorithm[operation]!(given, usable(key, algorithm, operation), bytes).buffer;
}

export class SubtleCrypto {
  constructor(key?: unknown) {
    internal(key);
  }

  async digest(named: unknown, data: unknown): Promise<ArrayBuffer> {
    required(arguments.length, 2, "digest");
    const bytes = copyOf(data, "the data");
    return call("digest", inLibrary(hashOf(named)), "", bytes).buffer;
  }

  async encrypt(named: unknown, key: unknown, data: unknown): Promise<ArrayBuffer> {
    return run("encrypt", arguments.length, named, key, data);
  }

  async decrypt(named: unknown, key: unknown, data: unknown): Promise<ArrayBuffer> {
    return run("decrypt", arguments.length, named, key, data);
  }

  async sign(named: unknown, key: unknown, data: unknown): Promise<ArrayBuffer> {
    return run("sign", arguments.length, named, key, data);
  }

  async verify(named: unknown, key: unknown, signature: unknown, data: unknown): Promise<boolean> {
    required(arguments.length, 4, "verify");
    const [claimed, bytes, [algorithm, given]] = [copyOf(signature, "the signature"), copyOf(data, "the data"), find(named, "verify")];
    return algorithm.verify!(given, usable(key, algorithm, "verify"), bytes, claimed);
  }

  async generateKey(named: unknown, isExtractable: unknown, wanted: unknown): Promise<CryptoKey | { publicKey: CryptoKey; privateKey: CryptoKey }> {
    required(arguments.length, 3, "generateKey");
    const [extractable, usages, [algorithm, given]] = [Boolean(isExtractable), usagesOf(wanted), find(named, "generate")];
    checkUsages(algorithm.name, usages, Object.values(algorithm.usages).flat());
    const [ofKey, material] = algorithm.generate!(given);
    if (algorithm.usages.secret) return withUsage({ algorithm: ofKey, extractable, usages, material });
    const usagesFor = (type: KeyType): string[] => algorithm.usages[type]!.filter((usage) => usages.includes(usage));
    return {
      publicKey: keyOf({ algorithm: ofKey, extractable: true, usages: usagesFor("public"), material: publicOf(material as AsymmetricKey) }),
      privateKey: withUsage({ algorithm: ofKey, extractable, usages: usagesFor("private"), material }),
    };
  }

  async deriveBits(named: unknown, key: unknown, length: number | null = null): Promise<ArrayBuffer> {
    required(arguments.length, 2, "deriveBits");
    const [algorithm, given] = find(named, "deriveBits");
    return algorithm.deriveBits!(given, usable(key, algorithm, "deriveBits"), length === null ? null : length >>> 0).buffer;
  }

  async deriveKey(named: unknown, key: unknown, derived: unknown, extractable: unknown, wanted: unknown): Promise<CryptoKey> {
    required(arguments.length, 5, "deriveKey");
    const [usages, [algorithm, given], result] = [usagesOf(wanted), find(named, "deriveBits"), find(derived, "keyLength")];
    const bits = algorithm.deriveBits!(given, usable(key, algorithm, "deriveKey"), result[0].keyLength!(result[1]));
    return imported("raw", bits, result, Boolean(extractable), usages);
  }

  async importKey(format: unknown, data: unknown, named: unknown, extractable: unknown, usages: unknown): Promise<CryptoKey> {
    required(arguments.length, 5, "importKey");
    const form = formatOf(format);
    if (form === "jwk" && data != null && !isObject(data)) throw wrongType("a JWK must be an object");
    const jwk = isBufferSource(data) ? {} : ((data ?? {}) as JsonWebKey);
    return imported(form, form === "jwk" ? jwk : copyOf(data, "the key"), find(named, "read"), Boolean(extractable), usagesOf(usages));
  }

  async exportKey(format: unknown, key: unknown): Promise<ArrayBuffer | JsonWebKey> {
    required(arguments.length, 2, "exportKey");
    const written = exported(formatOf(format), innerOf(key));
    return written instanceof Uint8Array ? written.buffer : written;
  }

  async wrapKey(format: unknown, key: unknown, wrapping: unknown, named: unknown): Promise<ArrayBuffer> {
    required(arguments.length, 4, "wrapKey");
    const [form, inner, [algorithm, given]] = [formatOf(format), innerOf(key), find(named, "wrapKey", "encrypt")];
    const [wrapper, written] = [usable(wrapping, algorithm, "wrapKey"), exported(form, inner)];
    // AES-KW takes only a multiple of 8 bytes. A JWK is in ASCII.
    const filled = (text: string): string => (algorithm.wrapKey ? text.padEnd(Math.ceil(text.length / 8) * 8) : text);
    const bytes = written instanceof Uint8Array ? written : (utf8(filled(JSON.stringify(written))) as Bytes);
    return (algorithm.wrapKey ?? algorithm.encrypt)!(given, wrapper, bytes).buffer;
  }

  async unwrapKey(format: unknown, data: unknown, wrapping: unknown, named: unknown, ofKey: unknown, extractable: unknown, wanted: unknown): Promise<CryptoKey> {
    required(arguments.length, 7, "unwrapKey");
    const [form, wrapped, usages] = [formatOf(format), copyOf(data, "the wrapped key"), usagesOf(wanted)];
    const [[algorithm, given], result] = [find(named, "unwrapKey", "decrypt"), find(ofKey, "read")];
    const bytes = (algorithm.unwrapKey ?? algorithm.decrypt)!(given, usable(wrapping, algorithm, "unwrapKey"), wrapped);
    return imported(form, form === "jwk" ? parsedJwk(bytes) : bytes, result, Boolean(extractable), usages);
  }
}

expose(SubtleCrypto, "SubtleCrypto");
installSubtle(new SubtleCrypto(INTERNAL));
