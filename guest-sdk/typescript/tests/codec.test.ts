// Messages, against another implementation of protobuf.

import { create, createFileRegistry, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  FieldDescriptorProto_Label as Label,
  FieldDescriptorProto_Type as Type,
  FileDescriptorSetSchema,
} from "@bufbuild/protobuf/wkt";
import { describe, expect, test } from "vitest";
import { message as inNode } from "../src/protobuf/codec.js";
import type { Field, MessageType, Scalar } from "../src/protobuf/types.js";
import { message as inEngine } from "./engine.js";

const SCALARS: Scalar[] = [
  "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "bytes", "uint32", "sfixed32", "sfixed64",
  "sint32", "sint64",
];
const NUMBERS = [1, 2, 3, 4, 5, 6, 7, 8, 9, 12, 13, 15, 16, 17, 18];

/** A message with every type of field: alone, optional, as a list, as a map, in a oneof, and within another message. */
const everything = (Everything: MessageType): Field[] => [
  ...SCALARS.map((type, at): Field => [at + 1, `one${at}`, type]),
  ...SCALARS.map((type, at): Field => [at + 21, `optional${at}`, type, "optional"]),
  ...SCALARS.map((type, at): Field => [at + 41, `list${at}`, type, type === "string" || type === "bytes" ? "repeated" : "packed"]),
  ...SCALARS.map((type, at): Field => [at + 61, `case${at}`, type, "oneof", "choice"]),
  [81, "inner", Everything],
  [82, "inners", Everything, "repeated"],
  [2000, "far", "string"],
];

const oracle = (() => {
  const field = (number: number, name: string, more: object) => ({ number, name, jsonName: name, label: Label.OPTIONAL, ...more });
  const types = SCALARS.map((_, at) => NUMBERS[at] as Type);
  const inner = { type: Type.MESSAGE, typeName: ".test.Everything" };
  const fields = [
    ...types.map((type, at) => field(at + 1, `one${at}`, { type })),
    ...types.map((type, at) => field(at + 21, `optional${at}`, { type, proto3Optional: true, oneofIndex: at + 1 })),
    ...types.map((type, at) => field(at + 41, `list${at}`, { type, label: Label.REPEATED })),
    ...types.map((type, at) => field(at + 61, `case${at}`, { type, oneofIndex: 0 })),
    field(81, "inner", inner),
    field(82, "inners", { ...inner, label: Label.REPEATED }),
    field(2000, "far", { type: Type.STRING }),
  ];
  const oneofDecl = [{ name: "choice" }, ...types.map((_, at) => ({ name: `_optional${at}` }))];
  const file = { name: "test.proto", package: "test", syntax: "proto3", messageType: [{ name: "Everything", field: fields, oneofDecl }] };
  return createFileRegistry(create(FileDescriptorSetSchema, { file: [file as never] })).getMessage("test.Everything")!;
})();

/** Numbers that follow from a seed. */
function numbers(seed: number) {
  return (below: number) => {
    seed = (Math.imul(seed, 1103515245) + 12345) & 0x7fffffff;
    return (seed >>> 8) % below;
  };
}

const TEXTS = ["", "a", "☕", "☕".repeat(30), "kettle", "süß ☕ 🫖", "é", "\u0000\u007f\u0080ÿ", "x".repeat(200), "ß".repeat(150)];
const INTS = [0, 1, -1, 127, 128, 300, 16384, 2 ** 31 - 1, -(2 ** 31)];
const LONGS = [0n, 1n, -1n, 127n, 128n, 2n ** 40n, 2n ** 63n - 1n, -(2n ** 63n)];

function random(type: Scalar, next: (below: number) => number): unknown {
  const of = <T>(list: readonly T[]): T => list[next(list.length)]!;
  switch (type) {
    case "string":
      return of(TEXTS);
    case "bytes":
      return Uint8Array.from({ length: next(60) }, () => next(256));
    case "bool":
      return next(2) === 1;
    case "double":
      return of([0, 1.5, -1e300, 0.1, NaN, Infinity]);
    case "float":
      return of([0, 1.5, -0.25, Infinity]);
    case "uint32":
    case "fixed32":
      return of(INTS) >>> 0;
    case "uint64":
    case "fixed64":
      return BigInt.asUintN(64, of(LONGS));
    case "int64":
    case "sint64":
    case "sfixed64":
      return of(LONGS);
    default:
      return of(INTS);
  }
}

function some(next: (below: number) => number, depth: number): Record<string, unknown> {
  const made: Record<string, unknown> = {};
  SCALARS.forEach((type, at) => {
    if (next(2)) made[`one${at}`] = random(type, next);
    if (next(3) === 0) made[`optional${at}`] = random(type, next);
    if (next(3) === 0) made[`list${at}`] = Array.from({ length: next(40) }, () => random(type, next));
  });
  if (next(2)) {
    const at = next(SCALARS.length);
    made["choice"] = { case: `case${at}`, value: random(SCALARS[at]!, next) };
  }
  if (next(2)) made["far"] = TEXTS[next(TEXTS.length)];
  if (depth > 0) {
    if (next(2)) made["inner"] = some(next, depth - 1);
    made["inners"] = Array.from({ length: next(4) }, () => some(next, depth - 1));
  }
  return made;
}

/** Without what marks a message of the other implementation. */
function plain(value: any): any {
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, inner]) => {
      if (key.startsWith("$")) return [];
      return key === "choice" && (inner as any)?.case === undefined ? [] : [[key, plain(inner)]];
    }),
  );
}

function withoutUndefined(value: any): any {
  if (Array.isArray(value)) return value.map(withoutUndefined);
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return value;
  return Object.fromEntries(Object.entries(value).flatMap(([key, inner]) => (inner === undefined ? [] : [[key, withoutUndefined(inner)]])));
}

describe.each([["Node", inNode], ["the engine", inEngine]] as const)("in %s", (_, message) => {
  const Everything: MessageType<any> = message("test.Everything", () => everything(Everything));

  test("messages are encoded and decoded as elsewhere", () => {
    for (let seed = 1; seed <= 25; seed++) {
      const value = some(numbers(seed), 1);
      const bytes = Everything.encode(value);
      const expected = toBinary(oracle, create(oracle, value as never));
      expect(Buffer.from(bytes).toString("hex"), `seed ${seed}`).toBe(Buffer.from(expected).toString("hex"));
      expect(withoutUndefined(Everything.decode(bytes)), `seed ${seed}`).toEqual(plain(fromBinary(oracle, bytes)));
      const { $type, ...created } = Everything(value);
      expect($type).toBe("test.Everything");
      expect(withoutUndefined(created), `seed ${seed}`).toEqual(withoutUndefined(Everything.decode(bytes)));
    }
  });

  test("bytes that are no message are refused, and never read beyond their end", () => {
    for (let seed = 1; seed <= 40; seed++) {
      const next = numbers(seed);
      const bytes = Everything.encode(some(next, 1));
      const cut = bytes.slice(0, next(bytes.length + 1));
      const changed = Uint8Array.from(bytes, (byte) => (next(50) === 0 ? next(256) : byte));
      for (const broken of [cut, changed]) {
        let expected = true;
        try {
          fromBinary(oracle, broken);
        } catch {
          expected = false;
        }
        try {
          Everything.decode(broken);
        } catch (error) {
          expect((error as Error).message).toMatch(/^not a valid test.Everything: /);
          continue;
        }
        if (broken === cut) expect(expected, `seed ${seed}`).toBe(true);
      }
    }
  });

  describe("a value of another type than its field", () => {
    test.each([
      [{ one8: 5 }, "one8 takes a string, not 5"],
      [{ one8: null }, "one8 takes a string, not null"],
      [{ one4: 1.5 }, "one4 takes an integer of 32 bits, not 1.5"],
      [{ one4: NaN }, "one4 takes an integer of 32 bits, not NaN"],
      [{ one4: 2 ** 31 }, "one4 takes an integer of 32 bits, not 2147483648"],
      [{ one10: -1 }, "one10 takes an integer of 32 bits from 0 on, not -1"],
      [{ one2: 5 }, "one2 takes a bigint of 64 bits, not 5"],
      [{ one3: -1n }, "one3 takes a bigint of 64 bits from 0n on, not -1n"],
      [{ one2: 2n ** 63n }, "one2 takes a bigint of 64 bits, not 9223372036854775808n"],
      [{ one9: [1] }, "one9 takes a Uint8Array, not object"],
      [{ inner: "x" }, "inner takes an object, not string"],
      [{ inners: {} }, "inners takes an array, not object"],
      [{ list4: [1, "x"] }, "list4 takes an integer of 32 bits, not string"],
    ])("%o is refused by name", (value, text) => {
      expect(() => Everything.encode(value)).toThrow(`test.Everything.${text}`);
    });

    test("null leaves out a field that may be absent", () => {
      expect(Everything.encode({ inner: null, optional8: null })).toEqual(new Uint8Array());
    });

    test("a promise is no message, and the error asks for an await", () => {
      const [promise, text] = [Promise.resolve({}), "not a promise: write `await` before it"];
      for (const use of [Everything, Everything.encode]) expect(() => use(promise)).toThrow(`a test.Everything is an object, ${text}`);
      expect(() => Everything.encode({ inner: promise })).toThrow(`inner takes an object, ${text}`);
      expect(() => Everything.encode({ one8: promise })).toThrow(`one8 takes a string, ${text}`);
    });
  });

  test("maps keep keys of every kind", () => {
    const Maps: MessageType<any> = message("test.Maps", () => [
      [1, "texts", "string", "map", "string"],
      [2, "numbers", "sint64", "map", "int32"],
      [3, "inner", Maps, "map", "uint64"],
    ]);
    const value = { texts: new Map([["__proto__", "é"], ["", ""]]), numbers: new Map([[-1, -5n]]), inner: new Map([[2n ** 63n, {}]]) };
    const empty = { texts: new Map(), numbers: new Map(), inner: new Map() };
    expect(Maps.decode(Maps.encode(value))).toEqual({ ...value, inner: new Map([[2n ** 63n, empty]]) });
    expect(Maps(value)).toEqual({ ...Maps.decode(Maps.encode(value)), $type: "test.Maps" });
    expect(() => Maps.encode({ texts: {} })).toThrow("test.Maps.texts takes a Map, not object");
    expect(() => Maps.encode({ texts: new Map([["a", 1]]) })).toThrow("test.Maps.texts.value takes a string, not 1");
    // A value that is not sent has its default.
    expect(Maps.decode(Uint8Array.of(26, 2, 8, 1)).inner).toEqual(new Map([[1n, empty]]));
  });

  const Small: MessageType<any> = message("test.Small", () => [[1, "text", "string"], [2, "inner", Small], [3, "list", "int32", "repeated"]]);

  test("half of a surrogate pair is replaced, and a byte order mark stays", () => {
    expect(Small.decode(Small.encode({ text: "\ufeffa\ud83db\udc00" })).text).toBe("\ufeffa\ufffdb\ufffd");
    expect(() => Small.decode(Uint8Array.of(10, 3, 0xed, 0xa0, 0xbd))).toThrow("a string in it is not UTF-8");
  });

  test("unknown fields are skipped, and numbers are read packed or not", () => {
    const unknown = [72, 1, 73, 0, 0, 0, 0, 0, 0, 0, 0, 74, 1, 0, 75, 24, 9, 76, 77, 0, 0, 0, 0];
    expect(Small.decode(Uint8Array.of(24, 1, ...unknown, 26, 2, 2, 3)).list).toEqual([1, 2, 3]);
  });

  test("messages are nested at most 100 deep", () => {
    const nested = (depth: number): object => (depth ? { inner: nested(depth - 1) } : {});
    const bytes = Small.encode(nested(100));
    expect(Small.decode(bytes)).toMatchObject(nested(100));
    expect(() => Small.encode(nested(101))).toThrow("nested more than 100 deep");
    expect(() => Small.decode(Uint8Array.of(18, bytes.length | 128, bytes.length >> 7, ...bytes))).toThrow("nested more than 100 deep");
    expect(() => Small.decode(new Uint8Array(20_000).fill(75))).toThrow("not a valid test.Small");
  });
});
