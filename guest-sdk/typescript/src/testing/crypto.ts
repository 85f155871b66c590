// Makes Node's `crypto` and `node:crypto` follow `useAmbient`, as the engine's do.

import nodeCrypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { bytesFrom, integerBelow, noSecret, refusePool, uuidOf } from "../platform/crypto/predictable.js";

type Original = (...values: unknown[]) => unknown;

/** Undefined in commands and actions, which have Node's own random bytes. */
let random: (() => number) | undefined;
/** Arrays that packages have filled, to take bytes from later. */
const pools = new Set<ArrayBufferView>();
const pending = new Set<Promise<unknown>>();

export function followInCrypto(next: (() => number) | undefined): void {
  // The build takes the variants of nanoid and uuid for browsers, which have no pool. In Node, one that seems empty is filled again.
  for (const pool of pools) Object.defineProperty(pool, "length", { value: 0, configurable: true });
  pools.clear();
  random = next;
}

/** The engine ends an operation of `crypto.subtle` before a workflow's turn ends. Node takes another thread. False if none was left. */
export async function finishCrypto(): Promise<boolean> {
  return (await Promise.allSettled(pending)).length > 0;
}

function isPool(array: ArrayBufferView): boolean {
  const callers = (): string[] => new Error().stack!.split("\n").filter((line) => / at /.test(line) && !/testing[\\/]crypto\./.test(line));
  return array.byteLength >= 256 && /node_modules[\\/](nanoid|uuid)[\\/]/.test(callers()[0] ?? "");
}

function draw(count: number): Buffer {
  refusePool(count);
  return Buffer.from(bytesFrom(random!, count));
}

function fill(target: unknown, offset = 0, size?: number): void {
  const view = ArrayBuffer.isView(target) ? target : new Uint8Array(target as ArrayBuffer);
  const unit = (Reflect.get(view, "BYTES_PER_ELEMENT") as number | undefined) ?? 1;
  const bytes = new Uint8Array(view.buffer, view.byteOffset + offset * unit, size === undefined ? view.byteLength - offset * unit : size * unit);
  if (isPool(view)) pools.add(view);
  if (random) bytes.set(pools.has(view) ? bytesFrom(random, bytes.length) : draw(bytes.length));
}

function replace(owner: object, name: string, run: (original: Original, values: unknown[]) => unknown): void {
  const original = Reflect.get(owner, name) as Original;
  const value = new Proxy(original, { apply: (_, self, values: unknown[]) => run(original.bind(self), values) });
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
}

/** `compute` gives the result for the arguments before a callback. */
function follow(owner: object, name: string, compute: (original: Original, values: unknown[]) => unknown): void {
  replace(owner, name, (original, values) => {
    if (!random) return original(...values);
    const callback = typeof values.at(-1) === "function" ? (values.pop() as Original) : undefined;
    const result = compute(original, values);
    return callback ? queueMicrotask(() => callback(null, result)) : result;
  });
}

/** Once, and for good: code keeps the functions that it has imported. Node's own still check the arguments. */
function install(): void {
  const [web, subtle] = [Object.getPrototypeOf(crypto) as object, Object.getPrototypeOf(crypto.subtle) as object];
  const filling = (original: Original, values: unknown[]): unknown => {
    if (ArrayBuffer.isView(values[0])) Reflect.deleteProperty(values[0], "length");
    const result = original(...values);
    fill(...(values as Parameters<typeof fill>));
    return result;
  };
  replace(web, "getRandomValues", filling);
  replace(nodeCrypto, "randomFillSync", filling);
  for (const owner of [web, nodeCrypto]) follow(owner, "randomUUID", () => uuidOf(draw(16).toString("hex")));
  follow(nodeCrypto, "randomBytes", (original, values) => draw((original(...values) as Buffer).length));
  follow(nodeCrypto, "randomInt", (original, values) => {
    original(...values);
    const [least, end] = (values.length > 1 ? values : [0, ...values]) as [number, number];
    return least + integerBelow(end - least, draw);
  });
  for (const name of ["randomFill", "pbkdf2", "scrypt", "hkdf"]) {
    follow(nodeCrypto, name, (_, values) => (Reflect.get(nodeCrypto, `${name}Sync`) as Original)(...values));
  }
  const refuse = (owner: object, name: string): void =>
    follow(owner, name, () => {
      throw noSecret(name);
    });
  for (const name of ["generateKey", "generateKeySync", "generateKeyPair", "generateKeyPairSync", "publicEncrypt"]) refuse(nodeCrypto, name);
  refuse(nodeCrypto.ECDH.prototype, "generateKeys");

  for (const name of Object.keys(subtle)) {
    replace(subtle, name, (original, values) => {
      if (!random) return original(...values);
      const key = name === "encrypt" ? values[1] : name === "wrapKey" ? values[2] : undefined;
      if (name === "generateKey") return Promise.reject(noSecret(name));
      if ((key as CryptoKey | undefined)?.algorithm?.name === "RSA-OAEP") return Promise.reject(noSecret("RSA-OAEP"));
      const result = original(...values) as Promise<unknown>;
      pending.add(result);
      return result.finally(() => pending.delete(result));
    });
  }
  syncBuiltinESMExports();
}

install();
