// The page in the browser. Users' text gets into it only through `append`, which takes a string as text.

import { ConnectError, createClient } from "@stead/sdk/client";
import { dateOf, type Timestamp } from "@stead/sdk/google";
import { Auction } from "../src/gen/auction.js";
import { Auctions, type Day, type Lot, type OwnBid, Phase } from "../src/gen/lists.js";

const PAGE_SIZE = 5;

const visitor = createClient();
let user = createClient();

function element<E extends HTMLElement>(id: string): E {
  return document.getElementById(id) as E;
}

function report(error: unknown): void {
  element("fault").textContent = error instanceof ConnectError ? error.rawMessage : String(error);
}

function attempt(work: () => Promise<unknown>): void {
  element("fault").textContent = "";
  work().catch(report);
}

function onSubmit(id: string, work: (field: (name: string) => string) => Promise<unknown>): void {
  const form = element<HTMLFormElement>(id);
  form.onsubmit = (event) => {
    event.preventDefault();
    const fields = new FormData(form);
    attempt(() => work((name) => String(fields.get(name))));
  };
}

const subscriptions = new Map<string, AbortController>();

/** Keeps a list current, in place of its earlier subscription. */
async function follow<R>(id: string, watch: (signal: AbortSignal) => AsyncIterable<R>, items: (result: R) => Node[]): Promise<void> {
  const own = new AbortController();
  subscriptions.get(id)?.abort();
  subscriptions.set(id, own);
  element(id).replaceChildren();
  for await (const result of watch(own.signal)) element(id).replaceChildren(...items(result));
}

function item(...parts: (string | Node)[]): HTMLElement {
  const line = document.createElement("li");
  line.append(...parts);
  return line;
}

const money = (cents: number | bigint): string => (Number(cents) / 100).toFixed(2);
const date = (time: Timestamp | undefined): Date => (time ? dateOf(time) : new Date(0));

function lotItem({ id, title, seller, phase, priceCents, endsAt }: Lot): HTMLElement {
  const name = `${title}, from ${seller}`;
  if (phase !== Phase.OPEN) return item(`${name}: ${phase === Phase.SOLD ? `sold for ${money(priceCents)}` : "not sold"}`);
  const button = document.createElement("button");
  button.append("Bid");
  button.onclick = () => attempt(() => user.call(Auction.placeBid({ id, cents: element<HTMLInputElement>("cents").valueAsNumber })));
  return item(`${name}: ${money(priceCents)} until ${date(endsAt).toLocaleString()} `, button);
}

function bidItem({ cents, lot }: OwnBid): HTMLElement {
  const state = cents !== lot?.priceCents ? "outbid" : lot.phase === Phase.OPEN ? "leading" : "won";
  return item(`${lot?.title}: ${money(cents)}, ${state}`);
}

function dayItem({ day, seller, sales, cents }: Day): HTMLElement {
  return item(`${date(day).toLocaleDateString()}, ${seller}: ${sales} sold for ${money(cents)}`);
}

let sellerRequests = 0;

async function showSeller(seller: string, pageToken = ""): Promise<void> {
  const [list, more, own] = [element("by-seller"), element("more"), ++sellerRequests];
  more.hidden = true;
  // With the client that sends the commands, a seller sees an offer at once.
  const { lots, nextPageToken } = await user.call(Auctions.bySeller({ seller, pageSize: PAGE_SIZE, pageToken }));
  if (own !== sellerRequests) return;
  if (!pageToken) list.replaceChildren();
  list.append(...lots.map(lotItem));
  more.hidden = !nextPageToken;
  more.onclick = () => attempt(() => showSeller(seller, nextPageToken));
}

onSubmit("sign-in", (field) => {
  subscriptions.get("my-bids")?.abort();
  user.close();
  user = createClient({ token: field("token").trim() });
  return follow("my-bids", (signal) => user.watch(Auctions.myBids({}), { signal }), ({ bids }) => bids.map(bidItem));
});
onSubmit("offer", (field) => {
  // `crypto.randomUUID` is missing on pages without TLS.
  const id = crypto.getRandomValues(new BigUint64Array(2)).join("-");
  return user.call(Auction.offer({ id, title: field("title"), seconds: Number(field("seconds")) }));
});
onSubmit("search", (field) => {
  const call = Auctions.search({ words: field("words") });
  return follow("found", (signal) => visitor.watch(call, { signal }), ({ lots }) => lots.map(lotItem));
});
onSubmit("seller", (field) => showSeller(field("seller")));

const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
follow("ending-soon", (signal) => visitor.watch(Auctions.endingSoon({}), { signal }), ({ lots }) => lots.map(lotItem)).catch(report);
follow("revenue", (signal) => visitor.watch(Auctions.revenue({ zone }), { signal }), ({ days }) => days.map(dayItem)).catch(report);
