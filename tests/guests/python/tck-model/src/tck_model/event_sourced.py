"""The event-sourced model: its state is a string, to which events append."""

from collections.abc import Callable
from datetime import UTC, datetime, timedelta

from stead import Call, Code, Context, EventSourced, Rejected

from .proto.stead.tck.v1 import action, model

#: The call that a timer of the service makes.
Wake = Callable[[model.Request], Call[model.Response]]


def stamped(value: str) -> str:
    """The value "now" stands for the time of its event."""
    return f"{round(datetime.now(UTC).timestamp() * 1000)} " if value == "now" else value


class Text(EventSourced):
    """What the entities of all three services do."""

    def __init__(self) -> None:
        self.text = ""

    def follow(self, ctx: Context, request: model.Request, wake: Wake) -> model.Response:
        forward = None
        for step in request.actions:
            match step:
                case model.RequestAction(emit=model.Emit(value=value)):
                    ctx.emit(model.Persisted(value=value))
                case model.RequestAction(fail=model.Fail(message=message)):
                    raise Rejected(Code.FAILED_PRECONDITION, message)
                case model.RequestAction(forward=model.Forward() as to):
                    actions = request.actions if to.in_a_circle else to.actions
                    forward = two(to.id, actions, to.through_an_action)
                case model.RequestAction(effect=model.Effect() as effect):
                    call = two(effect.id, effect.actions, effect.through_an_action)
                    ctx.effect(call, synchronous=effect.synchronous)
                case model.RequestAction(together=model.Together() as other):
                    ctx.together(two(other.id, other.actions, through_an_action=False))
                case model.RequestAction(set_timer=model.SetTimer() as timer):
                    set_timer(ctx, timer, wake)
                case model.RequestAction(cancel_timer=model.CancelTimer(name=name)):
                    ctx.cancel_timer(name)
                case model.RequestAction(delete=model.Delete()):
                    ctx.delete()
                case model.RequestAction(erase=model.Erase()):
                    ctx.erase()
                case model.RequestAction(expire_after=model.ExpireAfter(ms=ms)):
                    ctx.expire_after(timedelta(milliseconds=ms))
                case model.RequestAction(never_expire=model.NeverExpire()):
                    ctx.never_expire()
                case model.RequestAction(crash=model.Crash(unless=unless)):
                    if not unless or unless not in self.text:
                        raise RuntimeError("as told")
        if forward is not None:
            return ctx.forward(forward)
        return ctx.reply_with(lambda: model.Response(message=self.text))

    def apply(self, event: model.Persisted) -> None:
        self.text += stamped(event.value)

    def snapshot(self) -> model.State:
        return model.State(value=self.text)

    def restore(self, state: model.State) -> None:
        self.text = state.value


def two(id: str, actions: list[model.RequestAction], through_an_action: bool) -> Call[model.Response]:
    request = model.Request(id=id, actions=actions)
    return action.RelayClient.pass_(request) if through_an_action else model.EventSourcedTwoClient.call(request)


def set_timer(ctx: Context, timer: model.SetTimer, wake: Wake) -> None:
    ctx.timer(
        timer.name,
        wake(model.Request(id=ctx.entity_id, actions=timer.actions)),
        every=timedelta(milliseconds=timer.every_ms) if timer.every_ms else None,
        at=datetime.fromtimestamp(timer.at_ms / 1000, UTC) if timer.at_ms else None,
        after=timedelta(milliseconds=timer.after_ms) if timer.after_ms else None,
    )


class Model(Text, model.EventSourcedModel, journal="tck-model", snapshot_every=5):
    def process(self, ctx: Context, request: model.Request) -> model.Response:
        return self.follow(ctx, request, model.EventSourcedModelClient.wake)

    def wake(self, ctx: Context, request: model.Request) -> model.Response:
        return self.follow(ctx, request, model.EventSourcedModelClient.wake)


class Two(Text, model.EventSourcedTwo, journal="tck-two"):
    def call(self, ctx: Context, request: model.Request) -> model.Response:
        return self.follow(ctx, request, model.EventSourcedTwoClient.call)


class Configured(Text, model.EventSourcedConfigured, journal="tck-configured", passivate_after_ms=100):
    def call(self, ctx: Context, request: model.Request) -> model.Response:
        return self.follow(ctx, request, model.EventSourcedConfiguredClient.call)
