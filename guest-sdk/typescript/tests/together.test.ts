// What the test kit refuses of atomic commands, beyond the cases of tests/guests/tck-model.

import { expect, test } from "vitest";
import { Code, value } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { valueScenario } from "../src/testing/index.js";

const Key = message<{ id: string }, "test.Key">("test.Key", () => [[1, "id", "string"]]);
const keyed = (name: string, streams: "out" | "" = "") => [name, Key, Key, streams, "", "id"] as const;
const Homes = service("test.Homes", { do: keyed("Do"), watch: keyed("Watch", "out") });
const Others = service("test.Others", { do: keyed("Do") });
const Foreign = service("test.Foreign", { do: keyed("Do") });

const CALLS = {
  other: Others.do({ id: "b" }),
  foreign: Foreign.do({ id: "b" }),
  stream: Homes.watch({ id: "b" }),
  long: Homes.do({ id: "ä".repeat(513) }),
};

class Home {
  do(ctx, { id }) {
    ctx.together(CALLS[id]);
    return {};
  }
}

class Other {
  do() {
    return {};
  }
}

value(Home, { service: Homes, journal: "home", state: Key });
value(Other, { service: Others, journal: "other", state: Key });

test("once a scenario has a participant, every call within the module needs one", () => {
  const home = valueScenario(Home, "a");
  home.when("do", { id: "other" }).thenTogether(CALLS.other);
  home.withParticipants(valueScenario(Home, "b"));
  home.when("do", { id: "foreign" }).thenTogether(CALLS.foreign);
  expect(() => home.when("do", { id: "other" })).toThrow("the scenario has no participant of test.Others");
});

test("a method that streams and a key that is too long are refused", () => {
  const refusal = (id: string) => valueScenario(Home, "a").when("do", { id }).rejection;
  expect(refusal("stream")).toMatchObject({ code: Code.FailedPrecondition, message: expect.stringContaining("/test.Homes/Watch streams") });
  expect(refusal("long")).toMatchObject({ code: Code.InvalidArgument, message: expect.stringContaining("has 1026 bytes; the limit is 1024") });
});
