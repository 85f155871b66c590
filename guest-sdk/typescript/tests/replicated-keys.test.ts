// Keys that an older SDK has stored in another encoding.

import { readFileSync } from "node:fs";
import { Duration } from "@stead/sdk";
import { message, type MessageType } from "@stead/sdk/protobuf";
import { counter, map, set } from "@stead/sdk/replicated";
import { expect, test, vi } from "vitest";
import { host } from "../dist/host.js";
import { canonical } from "../dist/protobuf/canonical.js";
import { placed, type Shape } from "../dist/replicated/place.js";
import { FakeHost } from "../dist/testing/fakes.js";

const Key: MessageType<object> = message("test.Key", () => [
  [1, "counts", "int32", "map", "string"],
  [2, "low", "int32", "oneof", "pick"],
  [4, "high", "int32", "oneof", "pick"],
  [3, "middle", "int32"],
  [5, "inner", Key],
  [6, "x", "double"],
  [20, "y", "float"],
]);

const bytesOf = (hex: string): Uint8Array => Uint8Array.from(Buffer.from(hex.replaceAll(" ", ""), "hex"));
const CASES = readFileSync("../src/replicated/older_keys.txt", "utf8")
  .trim()
  .split("\n")
  .filter((line) => !line.startsWith("#"))
  .map((line) => line.split(":") as [string, string]);

/** All views have one place, so one of bytes writes as an older SDK did. */
const view = <S extends Shape>(shape: S): S => placed(shape, [Uint8Array.of(1)], "field");
const keyOf = (counts: Record<string, number>): object => ({ counts: new Map(Object.entries(counts)) });

test.each(CASES)("an older key is found: %s", (_name, hex) => {
  new FakeHost().during(() => {
    for (const [, stored] of CASES) {
      view(set("bytes")).add(bytesOf(stored));
      view(map("bytes", counter())).at(bytesOf(stored)).add(1);
    }
    const key = Key.decode(canonical(Key)(bytesOf(hex)));
    const elements = view(set(Key));
    const counters = view(map(Key, counter()));
    expect(elements.add(key)).toBe(false);
    expect(counters.at(key).add(1)).toBe(2n);
    for (const collection of [elements, counters]) {
      expect([collection.has(key), collection.delete(key), collection.has(key)]).toEqual([true, true, false]);
      expect(collection.size).toBe(CASES.length - 1);
    }
  });
});

test("equal messages are one element, and a deletion takes all its encodings", () => {
  new FakeHost().during(() => {
    const elements = view(set(Key));
    elements.add(keyOf({ b: 2, a: 1 }));
    expect(elements.add(keyOf({ a: 1, b: 2 }))).toBe(false);
    expect(view(set("bytes")).add(Key.encode(keyOf({ b: 2, a: 1 })))).toBe(true);
    elements.delete(keyOf({ a: 1, b: 2 }));
    expect(elements.size).toBe(0);
  });
});

test("of two equal keys, a program keeps the one that it has written", () => {
  new FakeHost().during(() => {
    const older = view(map("bytes", counter()));
    older.at(Key.encode(keyOf({ a: 1, b: 2 }))).add(1);
    older.at(Key.encode(keyOf({ b: 2, a: 1 }))).add(2);
    expect(view(map(Key, counter())).at(keyOf({ b: 2, a: 1 })).value).toBe(2n);
  });
});

test("a search skips most keys, and an ordinary key needs none", () => {
  new FakeHost().during(() => {
    for (let number = 0; number < 1000; number++) view(set("bytes")).add(Key.encode(keyOf({ a: 1, b: number * 2 })));
    const list = vi.spyOn(host().data, "setElements");
    expect(view(set(Duration)).has({ seconds: 1n, nanos: 2 })).toBe(false);
    expect(list).not.toHaveBeenCalled();
    expect(view(set(Key)).has(keyOf({ a: 1, b: 777 }))).toBe(false);
    expect(list.mock.results.flatMap((result) => result.value).length).toBeLessThan(20);
  });
});
