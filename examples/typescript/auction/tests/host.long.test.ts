// The five lists on a host of its own.

import { Code } from "@stead/sdk";
import { dateOf } from "@stead/sdk/google";
import { startHost } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { Auction } from "../src/gen/auction.js";
import { Auctions, type Lots } from "../src/gen/lists.js";

const dir = `${(import.meta as { dirname: string }).dirname}/..`;
const HOUR = 3_600;

async function first<R>(results: AsyncIterable<R>): Promise<R> {
  for await (const result of results) return result;
  throw new Error("the stream has ended without a result");
}

const ids = ({ lots }: Lots): string[] => lots.map(({ id }) => id);

test("the lists follow offers, bids and the clock", async () => {
  const host = await startHost({ dir, now: new Date("2030-05-17T20:00:00Z") });
  const as = (sub: string) => host.client(Auction, { claims: { sub } });
  const lists = host.client(Auctions);
  await as("sam").offer({ id: "kettle", title: "Copper kettle", seconds: 3 * HOUR });
  await as("sam").offer({ id: "pan", title: "Copper pan", seconds: HOUR });
  await as("sue").offer({ id: "cup", title: "Cup", seconds: 2 * HOUR });
  await as("ada").placeBid({ id: "kettle", cents: 100 });
  await as("bob").placeBid({ id: "kettle", cents: 150 });
  await as("bob").placeBid({ id: "pan", cents: 20 });

  expect(ids(await first(lists.endingSoon({})))).toEqual(["pan", "cup", "kettle"]);
  expect(ids(await first(lists.search({ words: "cop*" })))).toEqual(["kettle", "pan"]);
  const page = await lists.bySeller({ seller: "sam", pageSize: 1 });
  const rest = await lists.bySeller({ seller: "sam", pageToken: page.nextPageToken });
  expect([ids(page), ids(rest)]).toEqual([["kettle"], ["pan"]]);
  const own = await first(host.client(Auctions, { claims: { sub: "ada" } }).myBids({}));
  expect(own.bids).toMatchObject([{ cents: 100, lot: { id: "kettle", priceCents: 150, bids: [] } }]);
  await expect(first(lists.myBids({}))).rejects.toMatchObject({ code: Code.Unauthenticated });

  await host.advance(3 * HOUR * 1000);
  expect(ids(await first(lists.endingSoon({})))).toEqual([]);
  const revenue = async (zone: string) => {
    const { days } = await first(lists.revenue({ zone }));
    return days.map(({ seller, day, sales, cents }) => [seller, day && dateOf(day).toISOString(), sales, cents]);
  };
  expect(await revenue("UTC")).toEqual([["sam", "2030-05-17T00:00:00.000Z", 2, 170n]]);
  expect(await revenue("Europe/Berlin")).toEqual([
    ["sam", "2030-05-17T22:00:00.000Z", 1, 150n],
    ["sam", "2030-05-16T22:00:00.000Z", 1, 20n],
  ]);
  await host.advance(31 * 24 * HOUR * 1000);
  expect(await revenue("UTC")).toEqual([]);
}, 300_000);
