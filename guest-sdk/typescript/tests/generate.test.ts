// What the generator does with awkward names, and with files that are not its own.

import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { create, fromBinary } from "@bufbuild/protobuf";
import { FieldOptionsSchema, FileDescriptorSetSchema, MethodOptionsSchema } from "@bufbuild/protobuf/wkt";
import { Duration, eventSourced } from "@stead/sdk";
import { Struct } from "@stead/sdk/google";
import { service } from "@stead/sdk/protobuf";
import { expect, onTestFinished, test } from "vitest";
import { keyEncodingOf } from "../dist/replicated/encoding.js";
import { generate, write } from "../src/build/generate.js";

const generated = (name: string, ...messageType: object[]) =>
  generate(create(FileDescriptorSetSchema, { file: [{ name, syntax: "proto3", messageType } as never] }));

test("only generated files are replaced, removed and hidden from git", () => {
  const dir = mkdtempSync(join(tmpdir(), "stead-gen-"));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  write(dir, generated("old.proto"));
  writeFileSync(join(dir, "copy.js"), readFileSync(join(dir, "old.js")));
  writeFileSync(join(dir, "mine.js"), "mine");
  write(dir, generated("new.proto"));
  expect(["old.js", "copy.js", "mine.js", "new.js"].filter((name) => existsSync(join(dir, name)))).toEqual(["copy.js", "mine.js", "new.js"]);
  expect(readFileSync(join(dir, ".gitignore"), "utf8")).toMatch(/\n\/.gitignore\n\/new.js\n\/new.d.ts\n$/);
  expect(() => write(dir, generated("mine.proto"))).toThrow("mine.js was not written by `stead build`");
});

test("names that JavaScript cannot have are changed, or refused by name", () => {
  const flag = (name: string, number: number) => ({ name, number, type: 8, label: 1 });
  const files = generated("a.proto", { name: "delete", field: [flag("_2fa", 1)] }, { name: "A", nestedType: [{ name: "B" }] }, { name: "A_B" });
  expect(files.get("a.js")!.match(/(?<=export const )\S+/g)).toEqual(["delete$", "A_B$2", "A", "A_B"]);
  expect(files.get("a.d.ts")).toContain('"2fa": boolean');
  expect(() => generated("a.proto", { name: "A", field: [flag("a_b", 1), flag("aB", 2)] })).toThrow("a_b and aB are both aB");
});

test("a connection knows the field that its rule compares", () => {
  const text = (name: string, number: number, more = {}) => ({ name, number, type: 9, label: 1, ...more });
  const key = fromBinary(FieldOptionsSchema, Uint8Array.of(0x80, 0xe7, 0x18, 1));
  // `option (stead.allow) = {claims: {equals_field: "user_id"}}`
  const options = fromBinary(MethodOptionsSchema, Uint8Array.of(0xb2, 0xe7, 0x18, 11, 0x12, 9, 0x1a, 7, ...Buffer.from("user_id")));
  const method = [{ name: "Join", inputType: ".stead.In", outputType: ".stead.In", clientStreaming: true, serverStreaming: true, options }];
  const file = {
    name: "a.proto",
    package: "stead",
    syntax: "proto3",
    messageType: [
      { name: "In", field: [text("room", 1, { options: key }), text("user_id", 2)] },
      { name: "Claim", field: [text("equals_field", 3)] },
      { name: "Allow", field: [text("claims", 2, { type: 11, label: 3, typeName: ".stead.Claim" })] },
    ],
    extension: [text("allow", 50806, { type: 11, typeName: ".stead.Allow", extendee: ".google.protobuf.MethodOptions" })],
    service: [{ name: "S", method }],
  };
  const files = generate(create(FileDescriptorSetSchema, { file: [MethodOptionsSchema.file.proto, file as never] }));
  expect(files.get("a.js")).toContain('"both", "", "room", "", "userId"]');
});

test("a method knows the key of its request, also within another message", () => {
  // `[(stead.entity_key) = true]`
  const options = fromBinary(FieldOptionsSchema, Uint8Array.of(0x80, 0xe7, 0x18, 1));
  const text = (name: string, number: number, more = {}) => ({ name, number, type: 9, label: 1, ...more });
  const messageType = [
    { name: "Id", field: [text("order_id", 2, { options }), text("shop", 1, { options }), text("note", 3)] },
    { name: "Outer", field: [text("again", 1, { type: 11, typeName: ".Outer" }), text("id", 2, { type: 11, typeName: ".Id" })] },
    { name: "Plain" },
  ];
  const method = messageType.map(({ name }) => ({ name: `With${name}`, inputType: `.${name}`, outputType: ".Plain" }));
  const code = generate(create(FileDescriptorSetSchema, { file: [{ name: "a.proto", syntax: "proto3", messageType, service: [{ name: "S", method }] } as never] })).get("a.js")!;
  expect(code.match(/(?<=\["With\w+", \w+, Plain).*(?=\])/g)).toEqual([', "", "", "shop orderId"', ', "", "", "id.shop id.orderId"', ""]);
});

test("the rpc Apply of an event-sourced entity is handled by apply_", () => {
  const options = { service: service("t.Jobs", { apply: ["Apply", Duration, Duration] }), journal: "jobs", events: [] };
  class Without {
    apply() {}
  }
  class With extends Without {
    apply_() {
      return { nanos: 5 };
    }
  }
  expect(() => eventSourced(Without, options)).toThrow("needs a method apply_ for t.Jobs.Apply");
  const { answer } = eventSourced(With, options).create!("a").handle({ method: "Apply", payload: new Uint8Array(), metadata: [] } as never);
  expect(answer).toMatchObject({ val: Duration.encode({ nanos: 5 }) });
});

test("equal messages are one element, and an element that is stored in another order is still found", () => {
  const struct = (...keys: string[]) => ({ fields: new Map(keys.map((key) => [key, {}])) });
  const { encode } = keyEncodingOf<Struct>(Struct);
  const stored = (isStored: boolean) => () => ({ has: () => isStored, next: () => undefined });
  expect(encode(struct("b", "a"), stored(false))).toEqual(encode(struct("a", "b"), stored(false)));
  expect(encode(struct("b", "a"), stored(true))).toEqual(Struct.encode(struct("b", "a")));
});
