// Replicated entities without a host.

import { readFileSync } from "node:fs";
import { Code, Duration, replicated, type ReplicatedContext } from "@stead/sdk";
import { service } from "@stead/sdk/protobuf";
import { counter, map, register, set } from "@stead/sdk/replicated";
import { replicatedScenario } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { Article } from "../../../tests/guests/typescript/tck-model/src/data.js";
import "../../../tests/guests/typescript/tck-model/src/index.js";
import { withEventTypes } from "../src/event-types.js";
import { encodingOf } from "../src/replicated/encoding.js";

/** A scenario answers as a host does: the end-to-end tests have the same cases. */
const CASES: Record<string, [string, unknown][]> = JSON.parse(readFileSync("../../tests/guests/tck-model/tests/data.json", "utf8"));
const CODES: Record<string, Code> = { invalid_argument: Code.InvalidArgument, not_found: Code.NotFound, resource_exhausted: Code.ResourceExhausted };
const OPTIONS = { service: { $type: "test.Nothing" }, journal: "nothing" };

test.each(Object.entries(CASES))("%s", (name, commands) => {
  const article = replicatedScenario(Article, name);
  for (const [steps, expected] of commands) {
    const outcome = article.when("process", { steps: steps.split("; ") });
    if (typeof expected === "string") outcome.thenRejected(CODES[expected]!);
    else outcome.thenReply({ results: JSON.stringify(expected) });
  }
});

test("a scenario prepares and checks data", () => {
  const outcome = replicatedScenario(Article, "a")
    .given((article) => article.count.add(3))
    .when("process", { steps: ["count 1"] });
  expect(() => outcome.thenData((article) => expect(article.count.value).toBe(5n))).toThrow("expected 4n to be 5n");
  expect(() => outcome.thenDeleted()).toThrow("did not delete");
  outcome.and().when("process", { steps: ["delete"] }).thenDeleted();
});

test("a stream stays open until its handler ends it", () => {
  class Room {
    join(ctx: ReplicatedContext) {
      if (ctx.streamTurn === "opened") return {};
      ctx.endStream();
      return ctx.nothing();
    }
  }
  const room = replicated(Room, { service: service("test.Rooms", { join: ["Join", Duration, Duration] }), journal: "room" }).replicated!;
  const outcomes = [[], ["opened"], ["changed"]].map((turn) => {
    const metadata = turn.map((value) => ({ name: "stead-stream-turn", value }));
    const { answer, stateChange } = room.handle("lobby", { method: "Join", payload: new Uint8Array(), metadata, id: "id", nowMs: 0n, seed: 0n });
    return [answer.tag, stateChange.tag];
  });
  expect(outcomes).toEqual([["reply", "none"], ["reply", "update"], ["none", "none"]]);
});

test("the host is told the durability", () => {
  expect(replicated(class {}, { ...OPTIONS, durability: "memory" }).description.settings).toEqual([{ name: "durability", value: "memory" }]);
});

test.each([
  ["string", "ada", [97, 100, 97]],
  ["bytes", Uint8Array.of(1, 2), [1, 2]],
  ["uint64", 7n, [8, 7]],
  ["bool", true, [8, 1]],
  ["double", 0, []],
] as const)("%s is stored as in Rust", (type, value, stored) => {
  expect([...encodingOf(type).encode(value)]).toEqual(stored);
  expect(encodingOf(type).decode(Uint8Array.from(stored))).toEqual(value);
});

test("a wrong field is explained", () => {
  expect(() => replicated(class Room { seen = new Set(); }, OPTIONS)).toThrow("Room.seen is not replicated");
  expect(() => map("string", { likes: 0 } as never)).toThrow("a map's value.likes is not replicated");
  expect(() => set("number" as never)).toThrow("replicated data have no type number");
});

test("a wrong change is explained", () => {
  const given = (change: (article: Article) => unknown) => () => replicatedScenario(Article, "a").given(change);
  expect(given((article) => (article.count = counter()))).toThrow("read only property 'count'");
  expect(given((article) => article.tags.add(5 as never))).toThrow("take a string here, not number");
  expect(given((article) => article.visits.add(-1))).toThrow("a growCounter cannot add -1");
  expect(given(() => counter().add(1))).toThrow("these data are in no entity");
});

test("the host learns the type of each field", () => {
  class Post {
    tags = set("int64");
    readers = map("string", { likes: counter(), stay: register(Duration) });
  }
  const text = new TextDecoder().decode(withEventTypes(new Uint8Array(), [replicated(Post, OPTIONS as never)]));
  const fields = ["tags = set int64", "readers = map string", "readers.* = record", "readers.*.likes = counter", "readers.*.stay = register google.protobuf.Duration"];
  expect(text.slice(text.indexOf("test."))).toBe(fields.map((field) => `test.Nothing ${field}\n`).join(""));
});
