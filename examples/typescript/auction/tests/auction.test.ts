// The entity and the view without a host.

import { Code } from "@stead/sdk";
import { timestampOf } from "@stead/sdk/google";
import { foldView, scenario, timer } from "@stead/sdk/testing";
import { expect, test } from "vitest";
import { Auctioneer } from "../src/auction.js";
import { Auction, Bid, Ended, Offered } from "../src/gen/auction.js";
import { Phase } from "../src/gen/lists.js";
import { lists } from "../src/lists.js";

const NOW = 1_800_000_000_000;
const OFFER = { id: "kettle", title: "Copper kettle", seconds: 60 };
const OFFERED = Offered({ seller: "sam", title: OFFER.title, endsAt: timestampOf(new Date(NOW + 60_000)) });

const as = (caller: string) => scenario(Auctioneer, "kettle").at(NOW).withMetadata({ "stead-claim-sub": caller });

test("an auction is offered once, and a timer ends it", () => {
  const auction = as("sam");
  auction.when("offer", OFFER).thenEvents(OFFERED).thenTimers(timer("end", NOW + 60_000, Auction.end({ id: "kettle" })));
  auction.when("offer", OFFER).thenRejected(Code.AlreadyExists);
  expect(auction.advance(60_000).fired).toHaveLength(1);
  auction.fired[0]?.thenEvents(Ended({}));
  auction.when("end").thenEvents();
});

test.each([{ title: " " }, { title: "x".repeat(201) }, { seconds: 0 }, { seconds: 31 * 86_400 }])("wrong offer %# is rejected", (wrong) => {
  as("sam").when("offer", { ...OFFER, ...wrong }).thenRejected(Code.InvalidArgument);
});

test("a bid must be the highest, and in time although the timer is late", () => {
  const auction = as("ada").given(OFFERED);
  auction.when("placeBid", { cents: 0 }).thenRejected(Code.FailedPrecondition);
  auction.when("placeBid", { cents: 100 }).thenEvents(Bid({ bidder: "ada", cents: 100, placedAt: timestampOf(new Date(NOW)) }));
  auction.when("placeBid", { cents: 100 }).thenRejected(Code.FailedPrecondition);
  auction.at(NOW + 60_000).when("placeBid", { cents: 200 }).thenRejected(Code.FailedPrecondition);
});

test("a bid needs an auction, and a caller who is not its seller", () => {
  as("ada").when("placeBid", { cents: 1 }).thenRejected(Code.NotFound);
  as("sam").given(OFFERED).when("placeBid", { cents: 1 }).thenRejected(Code.PermissionDenied);
  scenario(Auctioneer, "kettle").given(OFFERED).when("placeBid", { cents: 1 }).thenRejected(Code.Unauthenticated);
});

test("the tables have each bid once, and the last is the price", () => {
  const [first, second] = [{ bidder: "ada", cents: 100 }, { bidder: "bob", cents: 150 }];
  const lot = foldView(lists, "kettle", OFFERED, Bid(first), Bid(second), Ended({}));
  expect(lot).toMatchObject({ id: "kettle", seller: "sam", phase: Phase.SOLD, priceCents: 150, bids: [first, second] });
  expect(foldView(lists, "kettle", OFFERED, Ended({}))).toMatchObject({ phase: Phase.UNSOLD, bids: [] });
});
