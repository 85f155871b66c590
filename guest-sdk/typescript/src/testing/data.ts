// The data of a replicated entity under test, on one node.

import type { Place, RegisterClock, Tally } from "../contract.js";
import type { HostData } from "../host.js";

const KEY_BYTES_MAX = 64 * 1024;
const KEYS_MAX = 15;

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
const path = (at: Place) => at.map((key) => `/${hex(key)}.`).join("");
const refusal = (payload: string) => Object.assign(new Error(payload), { payload });

export class FakeData implements HostData {
  nowMs = 0;
  /** By place and type: `/6c696b6573.counter`, `/74616773.set6e6577.`. The values never change. */
  parts = new Map<string, any>();

  counter = (at: Place): bigint => this.parts.get(`${path(at)}counter`) ?? 0n;

  counterAdd(at: Place, n: bigint): bigint {
    const sum = this.counter(at) + n;
    if (BigInt.asIntN(64, sum) !== sum) throw refusal("the counter would exceed the range of 64 bits");
    if (n !== 0n) this.put(at, "counter", sum);
    return sum;
  }

  flag = (at: Place) => this.parts.has(`${path(at)}flag`);
  flagEnable = (at: Place) => void this.put(at, "flag", true);
  register = (at: Place): Uint8Array | null => this.parts.get(`${path(at)}register`)?.value.slice() ?? null;

  registerSet(at: Place, value: Uint8Array, kind: RegisterClock): boolean {
    const present: bigint | undefined = this.parts.get(`${path(at)}register`)?.clock;
    let clock = "val" in kind ? kind.val : BigInt(kind.tag === "time" ? this.nowMs : -this.nowMs);
    if (present !== undefined) {
      if (kind.tag === "reverse-time" || (kind.tag === "custom" && clock < present)) return false;
      if (kind.tag !== "custom" && clock <= present) clock = present + 1n;
    }
    this.put(at, "register", { clock, value });
    return true;
  }

  setSize = (at: Place) => BigInt(this.setElements(at, null, Infinity).length);
  setContains = (at: Place, element: Uint8Array) => this.parts.has(`${path(at)}set${hex(element)}.`);
  setElements = (at: Place, after: Uint8Array | null, max: number) => this.page(`${path(at)}set`, after, max);
  setInsert = (at: Place, element: Uint8Array) => this.put(at, `set${hex(element)}.`, true, element);
  setAdd = this.setInsert;
  setRemove = (at: Place, element: Uint8Array) => this.remove(`${path(at)}set${hex(element)}.`);
  setClear = (at: Place) => void this.remove(`${path(at)}set`);

  mapSize = (at: Place) => BigInt(this.mapKeys(at, null, Infinity).length);
  mapContains = (at: Place, key: Uint8Array) => this.below(path([...at, key])).length > 0;
  mapKeys = (at: Place, after: Uint8Array | null, max: number) => this.page(`${path(at)}/`, after, max);
  mapRemove = (at: Place, key: Uint8Array) => this.remove(path([...at, key]));
  mapClear = (at: Place) => void this.remove(`${path(at)}/`);

  vote = (at: Place, vote: boolean) => void this.put(at, "vote", vote);

  votes(at: Place): Tally {
    const mine = this.parts.get(`${path(at)}vote`) ?? false;
    return { votesFor: Number(mine), voters: 1, mine };
  }

  /** Returns whether the part is new. */
  private put(at: Place, part: string, value: unknown, ...elements: Uint8Array[]): boolean {
    if (at.length > KEYS_MAX) throw refusal(`maps are nested at most ${KEYS_MAX - 1} deep`);
    if ([...at, ...elements].some((key) => key.length > KEY_BYTES_MAX)) throw refusal(`a key or an element has at most ${KEY_BYTES_MAX} bytes`);
    const before = this.parts.size;
    return this.parts.set(path(at) + part, value).size > before;
  }

  private below(prefix: string): string[] {
    return [...this.parts.keys()].filter((name) => name.startsWith(prefix));
  }

  private remove(prefix: string): boolean {
    const names = this.below(prefix);
    for (const name of names) this.parts.delete(name);
    return names.length > 0;
  }

  private page(prefix: string, after: Uint8Array | null, max: number): Uint8Array[] {
    const keys = new Set(this.below(prefix).map((name) => name.slice(prefix.length, name.indexOf(".", prefix.length))));
    const rest = [...keys].sort().filter((key) => !after || key > hex(after));
    return rest.slice(0, max).map((key) => Uint8Array.from(Buffer.from(key, "hex")));
  }
}
