// What the algorithms of `crypto.subtle` have in common, and how they read their parameters.

import { bytesOf, coded, isObject } from "../web/idl.js";
import type { Inner, KeyAlgorithm } from "./key.js";
import { type Bytes, failingAs } from "./library.js";

/** The object that a caller names an algorithm with. */
export type Given = Readonly<Record<string, unknown>>;

export type Material = Inner["material"];

/** `subtle.ts` has checked that a key is of the algorithm, and has the usage. */
export interface Algorithm<M = Material> {
  readonly name: string;
  /** What each type of key can be used for. */
  readonly usages: Partial<Record<KeyType, readonly string[]>>;
  /** Of a pair, the private key. */
  generate?(given: Given): [KeyAlgorithm, M];
  /** `data` is a JWK, or bytes. */
  read(given: Given, format: KeyFormat, data: Bytes | JsonWebKey): [KeyAlgorithm, M];
  write?(key: Inner<M>, format: KeyFormat): Bytes | JsonWebKey;
  /** The `alg` that a JWK may have. An export has the first. */
  jwkNames?(algorithm: KeyAlgorithm): (string | undefined)[];
  /** How many bits `deriveKey` needs for a key. Null for all there are. */
  keyLength?(given: Given): number | null;
  encrypt?(given: Given, key: Inner<M>, data: Bytes): Bytes;
  decrypt?(given: Given, key: Inner<M>, data: Bytes): Bytes;
  wrapKey?(given: Given, key: Inner<M>, data: Bytes): Bytes;
  unwrapKey?(given: Given, key: Inner<M>, data: Bytes): Bytes;
  sign?(given: Given, key: Inner<M>, data: Bytes): Bytes;
  verify?(given: Given, key: Inner<M>, data: Bytes, signature: Bytes): boolean;
  deriveBits?(given: Given, key: Inner<M>, length: number | null): Bytes;
}

type Failure = "DataError" | "InvalidAccessError" | "NotSupportedError" | "OperationError" | "SyntaxError";

export function failure(name: Failure, message: string): DOMException {
  return new DOMException(message, name);
}

export function orFailure<T>(name: Failure, run: () => T): T {
  return failingAs((message) => failure(message.includes("not supported") && name !== "DataError" ? "NotSupportedError" : name, message), run);
}

export function noFormat(name: string, format: string): DOMException {
  return failure("NotSupportedError", `a key of ${name} has no format ${format}`);
}

export function givenOf(algorithm: unknown): Given {
  return isObject(algorithm) ? (algorithm as Given) : { name: `${algorithm}` };
}

export function member(given: Given, name: string): unknown {
  const value = given[name];
  if (value === undefined) throw coded(new TypeError(`the algorithm needs the member "${name}"`), "ERR_MISSING_OPTION");
  return value;
}

export function copyOf(source: unknown, what: string): Bytes {
  return bytesOf(source, what).slice();
}

export function bytesIn(given: Given, name: string): Bytes {
  return copyOf(member(given, name), `"${name}" of the algorithm`);
}

export function optionalBytesIn(given: Given, name: string): Bytes {
  return given[name] === undefined ? new Uint8Array() : bytesIn(given, name);
}

export function integerIn(given: Given, name: string, bits: 8 | 16 | 32): number {
  const number = Math.trunc(+(member(given, name) as number));
  if (number >= 0 && number < 2 ** bits) return number + 0;
  throw coded(new TypeError(`"${name}" of the algorithm must be an integer from 0 to ${2 ** bits - 1}`), "ERR_OUT_OF_RANGE");
}

/** Only letters of ASCII are the same in both cases. */
export function nameIn(given: Given): string {
  return `${member(given, "name")}`.replace(/[a-z]+/g, (letters) => letters.toUpperCase());
}

export function hashOf(algorithm: unknown): { name: string } {
  const name = nameIn(givenOf(algorithm));
  if (/^SHA-(1|256|384|512)$/.test(name)) return { name };
  throw failure("NotSupportedError", `the hash ${name} is not supported; there are SHA-1, SHA-256, SHA-384 and SHA-512`);
}

export function hashIn(given: Given): { name: string } {
  return hashOf(member(given, "hash"));
}

/** `1`, `256`, `384` or `512`. */
export function numberOf(hash: KeyAlgorithm["hash"]): string {
  return hash!.name.slice(4);
}

/** As the library calls it. */
export function inLibrary(hash: KeyAlgorithm["hash"]): string {
  return `sha${numberOf(hash)}`;
}
