// The real component on a host of its own.

import { Code } from "@stead/sdk";
import { startHost } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { Locks } from "../src/gen/lock.js";

const dir = `${(import.meta as { dirname: string }).dirname}/..`;

test("the lock passes to another owner, and its token grows after the entity was purged", async () => {
  const host = await startHost({ dir });
  const locks = host.client(Locks);
  const acquire = (owner: string) => locks.acquire({ name: "leader", owner, leaseMs: 10_000 });

  const ada = await acquire("ada");
  await expect(acquire("bob")).rejects.toMatchObject({ code: Code.FailedPrecondition });
  await host.advance(10_000);
  const bob = await acquire("bob");
  expect(bob.token).toBeGreaterThan(ada.token);

  const journal = async () => (await fetch(`${host.adminUrl}/v1/entities/lock.Locks/leader/events?showDeleted=true`)).text();
  expect(await journal()).toContain("bob");
  await host.advance(2 * 86_400_000);
  expect(await journal()).not.toContain("bob");
  expect((await acquire("ada")).token).toBeGreaterThan(bob.token);
}, 300_000);
