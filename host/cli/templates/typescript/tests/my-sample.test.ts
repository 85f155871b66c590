// Scenarios need no host. `startHost` runs the real component.

import { Code } from "@stead/sdk";
import { scenario, startHost } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { MySample } from "../src/gen/my_sample.js";
import { ItemAdded } from "../src/gen/my_sample_stored.js";
import { MySampleState } from "../src/index.js";

test("quantities add up", () => {
  scenario(MySampleState, "ada")
    .given(ItemAdded({ item: "tea", quantity: 1 }))
    .when("add", { id: "ada", item: "tea", quantity: 2 })
    .then([ItemAdded({ item: "tea", quantity: 2 })], { items: new Map([["tea", 3]]) });
});

test("nothing cannot be added", () => {
  scenario(MySampleState, "ada")
    .when("add", { id: "ada", item: "tea", quantity: 0 })
    .thenRejected(Code.InvalidArgument);
});

// The first run builds and compiles the project.
test("a host still has the items after a day", { timeout: 300_000 }, async () => {
  const host = await startHost();
  const client = host.client(MySample);
  await client.add({ id: "ada", item: "tea", quantity: 2 });
  await host.advance(24 * 60 * 60 * 1000);
  expect(await client.get({ id: "ada" })).toEqual({ items: new Map([["tea", 2]]) });
});
