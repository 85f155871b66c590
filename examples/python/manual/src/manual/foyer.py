"""Connections. A foyer stores only its last remark."""

from typing import Any

from stead import Value, ValueContext, asgi

from .proto.tickets.foyer import Attendee, Foyers, FoyersClient, Remark


# sample: join
class Foyer(Value, Foyers, journal="foyer"):
    state: Remark

    def join_opened(self, ctx: ValueContext[Remark], opening: Remark) -> None:
        foyer = ctx.connections(FoyersClient.join, Attendee)
        foyer.attach(ctx.connection_id, Attendee(name=ctx.caller or "somebody"))
        foyer.send(ctx.connection_id, Remark(text=f"{len(foyer.list())} here"))

    def join(self, ctx: ValueContext[Remark], said: Remark) -> None:
        foyer = ctx.connections(FoyersClient.join)
        if said.text == "bye":
            foyer.close(ctx.connection_id)
        else:
            foyer.broadcast(said, except_=ctx.connection_id)
            ctx.update(said)

    def join_closed(self, ctx: ValueContext[Remark]) -> None:
        foyer = ctx.connections(FoyersClient.join, Attendee)
        if attendee := foyer.attachment(ctx.connection_id):
            foyer.broadcast(Remark(text=f"{attendee.name} has left"))
        # sample: end


async def door(scope: Any, receive: Any, send: Any) -> None:
    """With a framework, this is `return Response(headers=headers)`."""
    if scope["type"] != "http":
        return
    headers = await asgi.context().hand_over({"sub": "guest"}, FoyersClient.join(Remark(show="hamlet")))
    lines = [(name.encode(), value.encode()) for name, value in headers.items()]
    await send({"type": "http.response.start", "status": 200, "headers": lines})
    await send({"type": "http.response.body"})


asgi.serve(door, prefix="/site/foyer")
