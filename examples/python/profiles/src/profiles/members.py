"""A member's name is the id of an entity, so no two members can have the same."""

from dataclasses import replace

from stead import Code, Rejected, Value, ValueContext

from .proto.members import Change, Member, Members, Name


class Account(Value, Members, journal="member"):
    state: Member

    def join(self, ctx: ValueContext[Member], member: Member) -> None:
        if ctx.exists:
            raise Rejected(Code.ALREADY_EXISTS, f"The name {member.name} is taken.")
        ctx.update(member)

    def get(self, ctx: ValueContext[Member], _: Name) -> Member:
        if not ctx.exists:
            raise Rejected(Code.NOT_FOUND, f"There is no member {ctx.entity_id}.")
        return self.state

    def edit(self, ctx: ValueContext[Member], change: Change) -> None:
        member = self.get(ctx, Name(name=change.name))
        ctx.update(replace(member, about=change.about, photo=change.photo or member.photo))
