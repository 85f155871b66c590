// The algorithms of `crypto.subtle` whose keys are bytes: AES, HMAC, HKDF and PBKDF2.

import { joined } from "../web/idl.js";
import { cbcDecrypt, gcmOpen, padded } from "./aes.js";
import { type Algorithm, bytesIn, failure, type Given, hashIn, inLibrary, integerIn, noFormat, numberOf, optionalBytesIn, orFailure } from "./algorithm.js";
import { fromBase64, toBase64Url } from "./asymmetric.js";
import type { Inner } from "./key.js";
import { type Bytes, call, holds } from "./library.js";
import { drawSecret } from "./random.js";

type Secret = Algorithm<Bytes>;

function readBytes(name: string, format: KeyFormat, data: Bytes | JsonWebKey): Bytes {
  if (format === "raw") return data as Bytes;
  if (format !== "jwk") throw noFormat(name, format);
  const { kty, k } = data as JsonWebKey;
  if (kty !== "oct") throw failure("DataError", `"kty" of a JWK for ${name} must be "oct"`);
  return orFailure("DataError", () => fromBase64(k, '"k" of the JWK'));
}

function write({ algorithm, material }: Inner<Bytes>, format: KeyFormat): Bytes | JsonWebKey {
  if (format === "raw") return material.slice();
  if (format !== "jwk") throw noFormat(algorithm.name, format);
  return { kty: "oct", k: toBase64Url(material) };
}

function operate(...values: Parameters<typeof call>): Bytes {
  return orFailure("OperationError", () => call(...values));
}

function aes(mode: string, operations: Partial<Secret>): Secret {
  const name = `AES-${mode}`;
  const checked = (length: number, error: "DataError" | "OperationError"): number => {
    if (length === 128 || length === 192 || length === 256) return length;
    throw failure(error, `a key of AES has 128, 192 or 256 bits, not ${length}`);
  };
  const keyLength = (given: Given): number => checked(integerIn(given, "length", 16), "OperationError");
  return {
    name,
    usages: { secret: [...(mode === "KW" ? [] : ["encrypt", "decrypt"]), "wrapKey", "unwrapKey"] },
    keyLength,
    generate(given) {
      const length = keyLength(given);
      return [{ name, length }, drawSecret(length / 8, "generateKey")];
    },
    read(_, format, data) {
      const bytes = readBytes(name, format, data);
      return [{ name, length: checked(8 * bytes.length, "DataError") }, bytes];
    },
    write,
    jwkNames: ({ length }) => [`A${length}${mode}`],
    ...operations,
  };
}

function blockIn(given: Given, name: string): Bytes {
  const block = bytesIn(given, name);
  if (block.length !== 16) throw failure("OperationError", `"${name}" of the algorithm must have 16 bytes, not ${block.length}`);
  return block;
}

/** Only the lowest `length` bits count, and after their highest value comes 0. */
function counted(given: Given, { material }: Inner<Bytes>, data: Bytes): Bytes {
  const [counter, length] = [blockIn(given, "counter"), integerIn(given, "length", 8)];
  if (length < 1 || length > 128) throw failure("OperationError", '"length" of AES-CTR must be from 1 to 128');
  const values = 1n << BigInt(length);
  if (BigInt(data.length) > 16n * values) throw failure("OperationError", `the data are too long for a counter of ${length} bits`);
  const whole = counter.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n);
  const before = Number(16n * (values - (whole % values)));
  const first = operate("ctr", material, counter, 0, data.subarray(0, before));
  if (data.length <= before) return first;
  const wrapped = counter.map((_, at) => Number(((whole - (whole % values)) >> BigInt(120 - 8 * at)) & 255n));
  return joined([first, operate("ctr", material, wrapped, 0, data.subarray(before))]);
}

function gcmIn(given: Given): [iv: Bytes, additional: Bytes, tagBytes: number] {
  const [iv, additional] = [bytesIn(given, "iv"), optionalBytesIn(given, "additionalData")];
  const bits = given["tagLength"] === undefined ? 128 : integerIn(given, "tagLength", 8);
  if (![32, 64, 96, 104, 112, 120, 128].includes(bits)) throw failure("OperationError", `a tag of AES-GCM cannot have ${bits} bits`);
  if (iv.length < 12) throw failure("OperationError", `"iv" of AES-GCM must have at least 12 bytes, not ${iv.length}`);
  return [iv, additional, bits / 8];
}

const AES = [
  aes("CTR", { encrypt: counted, decrypt: counted }),
  aes("CBC", {
    encrypt: (given, { material }, data) => operate("cbc-encrypt", material, blockIn(given, "iv"), padded(data)),
    decrypt: (given, { material }, data) => orFailure("OperationError", () => cbcDecrypt(material, blockIn(given, "iv"), data)),
  }),
  aes("GCM", {
    encrypt(given, { material }, data) {
      const [iv, additional, tagBytes] = gcmIn(given);
      return operate("gcm-seal", material, iv, additional, data).slice(0, data.length + tagBytes);
    },
    decrypt(given, { material }, data) {
      const [iv, additional, tagBytes] = gcmIn(given);
      if (data.length < tagBytes) throw failure("OperationError", "the data are shorter than their tag");
      return orFailure("OperationError", () => gcmOpen(material, iv, additional, data.subarray(0, -tagBytes), data.subarray(-tagBytes)));
    },
  }),
  aes("KW", {
    wrapKey: (_, { material }, data) => operate("wrap", material, data),
    unwrapKey: (_, { material }, data) => operate("unwrap", material, data),
  }),
];

function hmacLengthIn(given: Given, ifZero: "DataError" | "OperationError"): number | undefined {
  if (given["length"] === undefined) return undefined;
  const length = integerIn(given, "length", 32);
  if (length === 0) throw failure(ifZero, "a key of HMAC cannot be empty");
  if (length % 8 !== 0) throw failure("NotSupportedError", "the length of a key of HMAC must be a multiple of 8");
  return length;
}

const hmac = (_: Given, { algorithm, material }: Inner<Bytes>, data: Bytes): Bytes => call("hmac", inLibrary(algorithm.hash), material, data);

const HMAC: Secret = {
  name: "HMAC",
  usages: { secret: ["sign", "verify"] },
  // By default a block of the hash.
  keyLength: (given) => hmacLengthIn(given, "DataError") ?? (Number(numberOf(hashIn(given))) > 256 ? 1024 : 512),
  generate(given) {
    const [hash, length] = [hashIn(given), hmacLengthIn(given, "OperationError") ?? this.keyLength!(given)!];
    return [{ name: "HMAC", hash, length }, drawSecret(length / 8, "generateKey")];
  },
  read(given, format, data) {
    const [hash, wanted, bytes] = [hashIn(given), hmacLengthIn(given, "DataError"), readBytes("HMAC", format, data)];
    const length = 8 * bytes.length;
    if (length === 0) throw failure("DataError", "a key of HMAC cannot be empty");
    if ((wanted ?? length) !== length) throw failure("DataError", `the key has ${length} bits, not ${wanted}`);
    return [{ name: "HMAC", hash, length }, bytes];
  },
  write,
  jwkNames: ({ hash }) => [`HS${numberOf(hash)}`],
  sign: hmac,
  verify: (given, key, data, signature) => holds("equal", hmac(given, key, data), signature),
};

function derivation(name: string, parameter: (given: Given) => Bytes | number): Secret {
  return {
    name,
    usages: { secret: ["deriveKey", "deriveBits"] },
    keyLength: () => null,
    read(_, format, data) {
      if (format !== "raw") throw noFormat(name, format);
      return [{ name }, data as Bytes];
    },
    deriveBits(given, { material }, length) {
      const values = [inLibrary(hashIn(given)), material, bytesIn(given, "salt"), parameter(given)];
      if (length === null || length % 8 !== 0) throw failure("OperationError", `${name} needs a length that is a multiple of 8`);
      return operate(name.toLowerCase(), ...values, length / 8);
    },
  };
}

function iterationsIn(given: Given): number {
  const iterations = integerIn(given, "iterations", 32);
  if (iterations === 0) throw failure("OperationError", "PBKDF2 needs at least one iteration");
  return iterations;
}

export const SECRET_ALGORITHMS = [...AES, HMAC, derivation("HKDF", (given) => bytesIn(given, "info")), derivation("PBKDF2", iterationsIn)];
