// Sets and maps. They iterate in the order of the encoded elements and keys, so texts are sorted.

import type { Init } from "../protobuf/types.js";
import { type ElementOf, type ElementType, type KeyEncoding, keyEncodingOf, nameOf, type StoredKeys } from "./encoding.js";
import { placed, Replicated, type Shape } from "./place.js";

/** So many keys or elements are read at once. */
const PAGE = 1000;
const VALUE = "a map's value";

/** A set: `set("string")`. An element that one node adds while another one deletes it stays. */
export const set = <T extends ElementType>(type: T): ReplicatedSet<ElementOf<T>> => new ReplicatedSet(keyEncodingOf(type), nameOf(type));

/** A set from which nothing is deleted. It costs less if the same elements are added again and again. */
export const growSet = <T extends ElementType>(type: T): GrowSet<ElementOf<T>> => new GrowSet(keyEncodingOf(type), nameOf(type));

/**
 * Any replicated data by keys: `map("string", counter())`, `map("uint64", { likes: counter(), tags: set("string") })`. If one node
 * deletes a key while another one writes there, the other one's writes stay.
 */
export function map<K extends ElementType, S extends Shape>(key: K, value: S): ReplicatedMap<ElementOf<K>, S> {
  // Placed once, so that the build finds a wrong shape.
  return new ReplicatedMap(keyEncodingOf(key), placed(value, [], VALUE), nameOf(key));
}

export class GrowSet<T> extends Replicated implements Iterable<T> {
  constructor(
    protected readonly encoding: KeyEncoding<T>,
    element: string,
  ) {
    super(`set ${element}`);
  }

  get size(): number {
    return Number(this.data.setSize(this.place));
  }

  has(element: Init<T>): boolean {
    return this.data.setContains(this.place, this.encoded(element));
  }

  /** Returns whether the element is new. */
  add(element: Init<T>): boolean {
    return this.change((data, place) => data.setAdd(place, this.encoded(element)));
  }

  *[Symbol.iterator](): Generator<T, void> {
    for (const bytes of pages((after) => this.data.setElements(this.place, after, PAGE))) yield this.encoding.decode(bytes);
  }

  protected encoded(element: Init<T>): Uint8Array {
    return this.encoding.encode(element, () => this.stored());
  }

  protected stored(): StoredKeys {
    const { data, place } = this;
    return { has: (bytes) => data.setContains(place, bytes), next: (after) => data.setElements(place, after, 1)[0] };
  }
}

export class ReplicatedSet<T> extends GrowSet<T> {
  override add(element: Init<T>): boolean {
    return this.change((data, place) => data.setInsert(place, this.encoded(element)));
  }

  /** Returns whether the element was there. */
  delete(element: Init<T>): boolean {
    return this.change((data, place) => this.encoding.remove(element, () => this.stored(), (bytes) => data.setRemove(place, bytes)));
  }

  clear(): void {
    this.change((data, place) => data.setClear(place));
  }
}

export class ReplicatedMap<K, S extends Shape> extends Replicated implements Iterable<[K, S]> {
  constructor(
    private readonly encoding: KeyEncoding<K>,
    private readonly shape: S,
    key: string,
  ) {
    super(`map ${key}`, shape);
  }

  get size(): number {
    return Number(this.data.mapSize(this.place));
  }

  /** The data at this key, to read and to change. They are empty if the key is not there; the first write adds it. */
  at(key: Init<K>): S {
    return this.inside(this.encoded(key));
  }

  has(key: Init<K>): boolean {
    return this.data.mapContains(this.place, this.encoded(key));
  }

  /** Returns whether the key was there. */
  delete(key: Init<K>): boolean {
    return this.change((data, place) => this.encoding.remove(key, () => this.stored(), (bytes) => data.mapRemove(place, bytes)));
  }

  clear(): void {
    this.change((data, place) => data.mapClear(place));
  }

  *keys(): Generator<K, void> {
    for (const key of this.encodedKeys()) yield this.encoding.decode(key);
  }

  *values(): Generator<S, void> {
    for (const key of this.encodedKeys()) yield this.inside(key);
  }

  *[Symbol.iterator](): Generator<[K, S], void> {
    for (const key of this.encodedKeys()) yield [this.encoding.decode(key), this.inside(key)];
  }

  private encoded(key: Init<K>): Uint8Array {
    return this.encoding.encode(key, () => this.stored());
  }

  private stored(): StoredKeys {
    const { data, place } = this;
    return { has: (bytes) => data.mapContains(place, bytes), next: (after) => data.mapKeys(place, after, 1)[0] };
  }

  private encodedKeys(): Iterable<Uint8Array> {
    return pages((after) => this.data.mapKeys(this.place, after, PAGE));
  }

  private inside(key: Uint8Array): S {
    return placed(this.shape, [...this.place, key], VALUE);
  }
}

function* pages(read: (after: Uint8Array | null) => Uint8Array[]): Generator<Uint8Array, void> {
  for (let page = read(null); page.length > 0; page = read(page.at(-1)!)) yield* page;
}
