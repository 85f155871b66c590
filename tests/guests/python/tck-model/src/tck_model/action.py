"""The action models."""

from collections.abc import Iterable, Iterator

from stead import Action, ActionContext, Call, Code, Rejected

from .proto.stead.tck.v1 import action as api
from .proto.stead.tck.v1 import model


class Acting(Action, api.ActionModel):
    def process_unary(self, ctx: ActionContext, request: api.ActionRequest) -> api.ActionResponse:
        return follow(ctx, steps(request), ctx.nothing())

    def process_streamed_in(self, ctx: ActionContext, requests: Iterator[api.ActionRequest]) -> api.ActionResponse:
        made: api.ActionResponse = ctx.nothing()
        for request in requests:
            made = follow(ctx, steps(request), made)
        return made

    def process_streamed_out(self, ctx: ActionContext, request: api.ActionRequest) -> Iterator[api.ActionResponse]:
        for group in request.groups:
            yield follow(ctx, group.steps, ctx.nothing())

    def process_streamed(
        self, ctx: ActionContext, requests: Iterator[api.ActionRequest]
    ) -> Iterator[api.ActionResponse]:
        for request in requests:
            yield from self.process_streamed_out(ctx, request)


def steps(request: api.ActionRequest) -> Iterable[api.ProcessStep]:
    return (step for group in request.groups for step in group.steps)


def follow(ctx: ActionContext, told: Iterable[api.ProcessStep], made: api.ActionResponse) -> api.ActionResponse:
    """The steps of one response."""
    for step in told:
        match step:
            case api.ProcessStep(reply=api.ActionReply(message=message)):
                made = api.ActionResponse(message=message)
            case api.ProcessStep(forward=api.ActionForward(id=id)):
                made = ctx.forward(other(id))
            case api.ProcessStep(effect=api.ActionEffect(id=id, synchronous=synchronous)):
                ctx.effect(other(id), synchronous=synchronous)
            case api.ProcessStep(fail=api.ActionFail(message=message)):
                raise Rejected(Code.FAILED_PRECONDITION, message)
            case api.ProcessStep(call=api.ActionCall(id=id, value=value)):
                made = api.ActionResponse(message=ctx.call(emit(id, value)).message)
            case api.ProcessStep(crash=api.ActionCrash()):
                raise RuntimeError("as told")
            case api.ProcessStep(spin=api.ActionSpin(rounds=rounds)):
                # An interpreter takes some hundred times as long for each round as compiled code.
                for _ in range(rounds // 200):
                    pass
    return made


def other(id: str) -> Call[api.ActionResponse]:
    return api.ActionTwoClient.call(api.OtherRequest(id=id))


def emit(id: str, value: str) -> Call[model.Response]:
    actions = [model.RequestAction(emit=model.Emit(value=value))]
    return model.EventSourcedTwoClient.call(model.Request(id=id, actions=actions))


class Other(Action, api.ActionTwo):
    def call(self, ctx: ActionContext, request: api.OtherRequest) -> api.ActionResponse:
        ctx.effect(emit(request.id, "ActionTwo"), synchronous=True)
        return api.ActionResponse()


class Passing(Action, api.Relay):
    def pass_(self, ctx: ActionContext, request: model.Request) -> model.Response:
        return ctx.forward(model.EventSourcedTwoClient.call(request))
