"""The value model: its state is a string."""

from datetime import timedelta

from stead import Call, Code, Rejected, Value, ValueContext

from .proto.stead.tck.v1 import value as api

Ctx = ValueContext[api.ValueState]


class Text(Value):
    """What the entities of all three services do."""

    state: api.ValueState

    def follow(self, ctx: Ctx, request: api.ValueRequest) -> api.ValueResponse:
        forward = None
        for step in request.actions:
            match step:
                case api.ValueRequestAction(update=api.ValueUpdate(value=value)):
                    ctx.update(api.ValueState(value=value))
                case api.ValueRequestAction(delete=api.ValueDelete()):
                    ctx.delete()
                case api.ValueRequestAction(erase=api.ValueErase()):
                    ctx.erase()
                case api.ValueRequestAction(expire_after=api.ValueExpireAfter(ms=ms)):
                    ctx.expire_after(timedelta(milliseconds=ms))
                case api.ValueRequestAction(never_expire=api.ValueNeverExpire()):
                    ctx.never_expire()
                case api.ValueRequestAction(fail=api.ValueFail(message=message)):
                    raise Rejected(Code.FAILED_PRECONDITION, message)
                case api.ValueRequestAction(forward=api.ValueForward(id=id, actions=actions)):
                    forward = two(id, actions)
                case api.ValueRequestAction(effect=api.ValueEffect() as effect):
                    ctx.effect(two(effect.id, effect.actions), synchronous=effect.synchronous)
        if forward is not None:
            return ctx.forward(forward)
        return ctx.reply_with(lambda: api.ValueResponse(message=self.state.value))


def two(id: str, actions: list[api.ValueRequestAction]) -> Call[api.ValueResponse]:
    return api.ValueEntityTwoClient.call(api.ValueRequest(id=id, actions=actions))


class ModelText(Text, api.ValueEntityModel, journal="tck-value-model", history=3):
    def process(self, ctx: Ctx, request: api.ValueRequest) -> api.ValueResponse:
        return self.follow(ctx, request)


class TwoText(Text, api.ValueEntityTwo, journal="tck-value-two"):
    def call(self, ctx: Ctx, request: api.ValueRequest) -> api.ValueResponse:
        return self.follow(ctx, request)


class ConfiguredText(Text, api.ValueEntityConfigured, journal="tck-value-configured", passivate_after_ms=100):
    def call(self, ctx: Ctx, request: api.ValueRequest) -> api.ValueResponse:
        return self.follow(ctx, request)
