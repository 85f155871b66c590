// Views with an APPEND child table.

import { expect, test } from "vitest";
import { older, view } from "../src/index.js";
import { message } from "../src/protobuf/codec.js";
import { service } from "../src/protobuf/service.js";
import { foldView } from "../src/testing/index.js";

interface Bid {
  cents: number;
}
const Bid = message<Bid, "test.Bid">("test.Bid", () => [[1, "cents", "int32"]]);
const BidTwice = message<Bid, "test.BidTwice">("test.BidTwice", () => [[1, "cents", "int32"]]);
const Lot = message<{ bids: Bid[]; kept: Bid[] }, "test.Lot">("test.Lot", () => [
  [1, "bids", Bid, "repeated", "append"],
  [2, "kept", Bid, "repeated"],
]);

const lots = view({
  service: service("test.Lots", {}),
  journal: "lot",
  events: [Bid],
  older: [older(BidTwice, ({ cents }) => [Bid({ cents }), Bid({ cents: cents + 1 })])],
  row: Lot,
  update(_, row, bid) {
    expect(row?.bids ?? []).toEqual([]);
    if (bid.cents === 0) return undefined;
    return bid.cents < 0 ? null : { bids: [bid], kept: [...(row?.kept ?? []), bid] };
  },
});

const bids = (...amounts: number[]) => amounts.map((cents) => Bid({ cents }));
const lot = (...amounts: number[]) => Lot.decode(Lot.encode({ bids: bids(...amounts), kept: bids(...amounts) }));

test("update gets the field empty, and the test sees all elements", () => {
  expect(foldView(lots, "kettle", ...bids(1, 0, 2, 3, 0))).toEqual(lot(1, 2, 3));
});

test("an older event that becomes several appends for each", () => {
  expect(foldView(lots, "kettle", BidTwice({ cents: 1 }), BidTwice({ cents: 5 }))).toEqual(lot(1, 2, 5, 6));
});

test("an older event cannot both delete the row and append", () => {
  const replacing = view({
    service: service("test.Lots", {}),
    journal: "lot",
    events: [Bid],
    older: [older(BidTwice, () => bids(-1, 1))],
    row: Lot,
    update: (_, __, bid) => (bid.cents < 0 ? null : { bids: [bid], kept: [bid] }),
  });
  expect(foldView(replacing, "kettle", BidTwice({}))).toEqual(lot(1));
  expect(() => foldView(replacing, "kettle", ...bids(2), BidTwice({}))).toThrow("test.BidTwice deletes the row and makes a new one");
});

test("a misspelt property of a row fails a test, and one that a spread has brought does not", () => {
  const folded = (more: object) => {
    const update = (_: string, __: unknown, bid: Bid) => ({ ...bid, kept: [bid], ...more });
    return foldView(view({ service: service("test.Lots", {}), journal: "lot", events: [Bid], row: Lot, update }), "kettle", ...bids(1));
  };
  expect(folded({ other: 1 })?.kept).toHaveLength(1);
  for (const key of ["kpet", "keptt", "kopt", "Kept", "ke_pt"]) expect(() => folded({ [key]: [] })).toThrow("did you mean kept?");
});

test("the elements go with their row", () => {
  expect(foldView(lots, "kettle", ...bids(1, 2, -1))).toBeUndefined();
  expect(foldView(lots, "kettle", ...bids(1, 2, -1, 3))).toEqual(lot(3));
});
