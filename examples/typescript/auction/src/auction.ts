// One auction: an event-sourced entity that a timer ends.

import { Code, type Context, eventSourced, type Events, Rejection } from "@stead/sdk";
import { dateOf, timestampOf } from "@stead/sdk/google";
import { Auction, Bid, type Bidding, Ended, Offered, type Offering } from "./gen/auction.js";

type Event = Events<typeof Offered | typeof Bid | typeof Ended>;

const TITLE_CHARACTERS_MAX = 200;
const SECONDS_MAX = 30 * 86_400;

export class Auctioneer {
  private seller = "";
  private endsAtMs = 0;
  private priceCents = 0;
  private hasEnded = false;

  offer(ctx: Context<Event>, { id, title, seconds }: Offering): void {
    const seller = callerOf(ctx);
    if (this.seller) throw new Rejection(Code.AlreadyExists, "an auction has this id already");
    if (!title.trim() || title.length > TITLE_CHARACTERS_MAX) {
      throw new Rejection(Code.InvalidArgument, `the title must have 1 to ${TITLE_CHARACTERS_MAX} characters`);
    }
    if (seconds < 1 || seconds > SECONDS_MAX) throw new Rejection(Code.InvalidArgument, `seconds must be 1 to ${SECONDS_MAX}`);
    ctx.emit(Offered({ seller, title, endsAt: timestampOf(new Date(ctx.now.getTime() + seconds * 1000)) }));
    ctx.timer("end", { after: seconds * 1000 }, Auction.end({ id }));
  }

  placeBid(ctx: Context<Event>, { cents }: Bidding): void {
    const bidder = callerOf(ctx);
    if (!this.seller) throw new Rejection(Code.NotFound, "there is no such auction");
    // The timer may fire late.
    if (this.hasEnded || ctx.now.getTime() >= this.endsAtMs) throw new Rejection(Code.FailedPrecondition, "the auction has ended");
    if (bidder === this.seller) throw new Rejection(Code.PermissionDenied, "a seller cannot bid");
    if (cents <= this.priceCents) throw new Rejection(Code.FailedPrecondition, `bid more than ${this.priceCents} cents`);
    ctx.emit(Bid({ bidder, cents, placedAt: timestampOf(ctx.now) }));
  }

  end(ctx: Context<Event>): void {
    if (this.seller && !this.hasEnded) ctx.emit(Ended({}));
  }

  apply(event: Event): void {
    if (event.$type === Offered.$type) {
      this.seller = event.seller;
      this.endsAtMs = event.endsAt ? dateOf(event.endsAt).getTime() : 0;
    } else if (event.$type === Bid.$type) {
      this.priceCents = event.cents;
    } else {
      this.hasEnded = true;
    }
  }
}

/** A host without `--jwt-keys` lets everybody call. */
function callerOf(ctx: Context<Event>): string {
  if (!ctx.caller) throw new Rejection(Code.Unauthenticated, "sign in first");
  return ctx.caller;
}

export const auction = eventSourced(Auctioneer, { service: Auction, journal: "auction", events: [Offered, Bid, Ended] });
