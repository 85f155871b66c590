// The algorithms of `crypto.subtle` whose keys come in pairs: RSA, ECDSA, ECDH, Ed25519 and X25519.

import { wrongType } from "../web/idl.js";
import { type Algorithm, copyOf, failure, type Given, hashIn, inLibrary, integerIn, member, noFormat, numberOf, optionalBytesIn, orFailure } from "./algorithm.js";
import { type AsymmetricKey, buildKey, CURVE_BYTES, encoded, fromJwk, generateKey, keyTypeOfJwk, partsOf, readKey, sizeOfRsa, toJwk } from "./asymmetric.js";
import { type Inner, innerOf, typeOf } from "./key.js";
import { type Bytes, call, holds } from "./library.js";
import { drawSecret, spareEntropy } from "./random.js";

type Paired = Algorithm<AsymmetricKey>;
type Key = Inner<AsymmetricKey>;

const SIGNS = { public: ["verify"], private: ["sign"] };
const AGREES = { public: [], private: ["deriveKey", "deriveBits"] };

function read(kind: string, format: KeyFormat, data: Bytes | JsonWebKey): AsymmetricKey {
  if (format === "raw" && kind === "RSA") throw noFormat(kind, format);
  const key = orFailure("DataError", () => {
    if (format === "raw") return buildKey(kind, data as Bytes);
    if (format !== "jwk") return readKey(format, data as Bytes);
    const jwk = data as JsonWebKey;
    if (jwk.kty !== keyTypeOfJwk(kind)) throw new Error(`"kty" of a JWK for ${kind} must be "${keyTypeOfJwk(kind)}"`);
    return fromJwk(jwk, jwk.d !== undefined);
  });
  if (key.kind !== kind) throw failure("DataError", `the key is one of ${key.kind}, not of ${kind}`);
  return key;
}

function write({ algorithm, material }: Key, format: KeyFormat): Bytes | JsonWebKey {
  if (format === "jwk") return toJwk(material);
  const [own, der] = encoded(material);
  if (format === own) return der.slice();
  if (format === "raw" && own === "spki" && material.kind !== "RSA") return partsOf(material)[0]!;
  throw failure("InvalidAccessError", `a ${typeOf({ material })} key of ${algorithm.name} has no format ${format}`);
}

function operate(...values: Parameters<typeof call>): Bytes {
  return orFailure("OperationError", () => call(...values));
}

function rsa(name: string, jwkName: (hash: string) => string, rest: Pick<Paired, "usages"> & Partial<Paired>): Paired {
  return {
    name,
    generate(given) {
      const [hash, bits, exponent] = [hashIn(given), integerIn(given, "modulusLength", 32), member(given, "publicExponent")];
      if (!(exponent instanceof Uint8Array)) throw wrongType('"publicExponent" of the algorithm must be a Uint8Array');
      const seed = drawSecret(32, "generateKey");
      const key = orFailure("OperationError", () => generateKey("RSA", seed, bits, exponent));
      return [{ name, modulusLength: bits, publicExponent: copyOf(exponent, ""), hash }, key];
    },
    read(given, format, data) {
      const [hash, key] = [hashIn(given), read("RSA", format, data)];
      return [{ name, ...sizeOfRsa(key), hash }, key];
    },
    write,
    jwkNames: ({ hash }) => [jwkName(numberOf(hash))],
    ...rest,
  };
}

function rsaSignature(paddingIn: (given: Given) => string | number): Pick<Paired, "usages" | "sign" | "verify"> {
  return {
    usages: SIGNS,
    sign: (given, { algorithm, material }, data) => operate("rsa-sign", material.pkcs8!, inLibrary(algorithm.hash), paddingIn(given), data, spareEntropy()),
    verify: (given, { algorithm, material }, data, signature) => holds("rsa-verify", material.spki, inLibrary(algorithm.hash), paddingIn(given), data, signature),
  };
}

const RSA = [
  rsa("RSASSA-PKCS1-v1_5", (hash) => `RS${hash}`, rsaSignature(() => "pkcs1")),
  rsa("RSA-PSS", (hash) => `PS${hash}`, rsaSignature((given) => integerIn(given, "saltLength", 32))),
  rsa("RSA-OAEP", (hash) => (hash === "1" ? "RSA-OAEP" : `RSA-OAEP-${hash}`), {
    usages: { public: ["encrypt", "wrapKey"], private: ["decrypt", "unwrapKey"] },
    encrypt: (given, { algorithm, material }, data) =>
      operate("rsa-encrypt", material.spki, inLibrary(algorithm.hash), optionalBytesIn(given, "label"), data, drawSecret(32, "RSA-OAEP")),
    decrypt: (given, { algorithm, material }, data) =>
      operate("rsa-decrypt", material.pkcs8!, inLibrary(algorithm.hash), optionalBytesIn(given, "label"), data, spareEntropy()),
  }),
];

function curveIn(given: Given): string {
  const curve = `${member(given, "namedCurve")}`;
  if (Object.hasOwn(CURVE_BYTES, curve)) return curve;
  throw failure("NotSupportedError", `the curve ${curve} is not supported; there are P-256, P-384 and P-521`);
}

/** ECDSA and ECDH name their curve; the others are named after theirs. */
function onCurve(name: string, rest: Pick<Paired, "usages"> & Partial<Paired>): Paired {
  const algorithmIn = (given: Given): { name: string; namedCurve?: string } => (name.startsWith("EC") ? { name, namedCurve: curveIn(given) } : { name });
  return {
    name,
    generate(given) {
      const algorithm = algorithmIn(given);
      return [algorithm, generateKey(algorithm.namedCurve ?? name, drawSecret(32, "generateKey"))];
    },
    read(given, format, data) {
      const algorithm = algorithmIn(given);
      return [algorithm, read(algorithm.namedCurve ?? name, format, data)];
    },
    write,
    ...rest,
  };
}

function curveSignature(hashFor: (given: Given) => string): Pick<Paired, "usages" | "sign" | "verify"> {
  return {
    usages: SIGNS,
    sign: (given, { material }, data) => operate("sign", material.pkcs8!, hashFor(given), "raw", data),
    verify: (given, { material }, data, signature) => holds("verify", material.spki, hashFor(given), "raw", data, signature),
  };
}

function agree(given: Given, { algorithm, material }: Key, length: number | null): Bytes {
  const other = innerOf(member(given, "public"), '"public" of the algorithm') as Key;
  if (typeOf(other) !== "public" || other.algorithm.name !== algorithm.name || other.material.kind !== material.kind) {
    throw failure("InvalidAccessError", `"public" of the algorithm must be a public key of ${algorithm.name} on the curve ${material.kind}`);
  }
  const secret = operate("agree", material.pkcs8!, other.material.spki);
  if (length === null) return secret;
  if (length > 8 * secret.length) throw failure("OperationError", `${material.kind} gives ${8 * secret.length} bits, not ${length}`);
  const bits = secret.slice(0, Math.ceil(length / 8));
  if (length % 8 !== 0) bits[bits.length - 1]! &= 0xff00 >> length % 8;
  return bits;
}

export const PAIR_ALGORITHMS = [
  ...RSA,
  onCurve("ECDSA", {
    ...curveSignature((given) => inLibrary(hashIn(given))),
    jwkNames: ({ namedCurve }) => [undefined, namedCurve === "P-521" ? "ES512" : `ES${namedCurve!.slice(2)}`],
  }),
  onCurve("Ed25519", { ...curveSignature(() => ""), jwkNames: () => ["Ed25519", "EdDSA"] }),
  onCurve("ECDH", { usages: AGREES, deriveBits: agree }),
  onCurve("X25519", { usages: AGREES, deriveBits: agree }),
];
