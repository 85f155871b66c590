"""A view and a consumer of the events of shows."""

from stead import Action, ActionContext, View

from .proto.tickets.listing import Listing, Listings, Rewards
from .proto.tickets.stored import Released, Reserved
from .proto.tickets.wallet import Points, WalletsClient
from .show import one_seat


class Table(View, Listings, journal="show", older=[one_seat]):
    def update(self, show: str, row: Listing | None, event: Reserved | Released) -> Listing:
        change = event.seats if isinstance(event, Reserved) else -event.seats
        return Listing(show=show, sold=(row.sold if row else 0) + change)


class Rewarder(Action, Rewards):
    def reward(self, ctx: ActionContext, event: Reserved) -> None:
        points = Points(customer=event.customer, points=event.seats)
        ctx.call(WalletsClient.earn(points).with_idempotency_key(ctx.command_id))
