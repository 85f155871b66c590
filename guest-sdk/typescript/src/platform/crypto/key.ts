// `CryptoKey`.

import { CLONE, expose, INSPECT, INTERNAL, internal, wrongType } from "../web/idl.js";
import type { AsymmetricKey } from "./asymmetric.js";
import type { Bytes } from "./library.js";

export interface KeyAlgorithm {
  name: string;
  hash?: { name: string };
  length?: number;
  namedCurve?: string;
  modulusLength?: number;
  publicExponent?: Bytes;
}

export interface Inner<M = Bytes | AsymmetricKey> {
  readonly algorithm: KeyAlgorithm;
  readonly extractable: boolean;
  readonly usages: readonly string[];
  readonly material: M;
}

/** Not in fields, not even private ones, since the checks of a state print those. */
const INNER = new WeakMap<object, Inner & { shown: { algorithm: KeyAlgorithm; usages: string[] } }>();

export function innerOf(key: unknown, what = "the key"): Inner {
  const inner = INNER.get(key as object);
  if (!inner) throw wrongType(`${what} must be a CryptoKey`);
  return inner;
}

export function isCryptoKey(key: unknown): boolean {
  return INNER.has(key as object);
}

export function typeOf({ material }: Pick<Inner, "material">): KeyType {
  return material instanceof Uint8Array ? "secret" : material.pkcs8 ? "private" : "public";
}

export function keyOf(inner: Inner): CryptoKey {
  const key = new CryptoKey(INTERNAL);
  const { hash, publicExponent } = inner.algorithm;
  // Copies, so that a change to them does not change what the key may do.
  const algorithm = { ...inner.algorithm, ...(hash && { hash: { ...hash } }), ...(publicExponent && { publicExponent: publicExponent.slice() }) };
  INNER.set(key, { ...inner, shown: { algorithm, usages: [...inner.usages] } });
  return key;
}

export class CryptoKey {
  constructor(key?: unknown) {
    internal(key);
  }

  get type(): KeyType {
    return typeOf(innerOf(this));
  }

  get extractable(): boolean {
    return innerOf(this).extractable;
  }

  get algorithm(): KeyAlgorithm {
    return INNER.get(this)!.shown.algorithm;
  }

  get usages(): string[] {
    return INNER.get(this)!.shown.usages;
  }

  [CLONE](): CryptoKey {
    return keyOf(innerOf(this));
  }

  [INSPECT](): string {
    const { type, extractable, algorithm, usages } = this;
    return `CryptoKey ${JSON.stringify({ type, extractable, algorithm, usages })}`;
  }
}

expose(CryptoKey, "CryptoKey");
