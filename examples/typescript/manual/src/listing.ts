// A view and a consumer of the events of shows.

import { action, type ActionContext, view } from "@stead/sdk";
import { Listing, Listings, Rewards } from "./gen/tickets/listing.js";
import { Released, Reserved } from "./gen/tickets/stored.js";
import { Wallets } from "./gen/tickets/wallet.js";
import { oneSeat } from "./show.js";

// sample: view
export const listings = view({
  service: Listings,
  journal: "show",
  events: [Reserved, Released],
  // sample: end
  older: [oneSeat],
  // sample: view
  row: Listing,
  update(show, row, event) {
    const change = event.$type === Reserved.$type ? event.seats : -event.seats;
    return { show, sold: (row?.sold ?? 0) + change };
  },
});
// sample: end

export class Rewarder {
  // sample: consumer
  async reward(ctx: ActionContext, { customer, seats }: Reserved) {
    await ctx.call(Wallets.earn({ customer, points: seats }).withIdempotencyKey(ctx.commandId));
  }
  // sample: end
}

export const rewards = action(Rewarder, { service: Rewards });
