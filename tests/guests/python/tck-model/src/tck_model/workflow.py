"""The workflow model: one step after the other."""

from stead import Call, Workflow, WorkflowContext

from .proto.stead.tck.v1 import model
from .proto.stead.tck.v1 import workflow as api


class Steps(Workflow, api.FlowModel, journal="tck-flow"):
    async def run(self, ctx: WorkflowContext, flow: api.Flow) -> model.Response:
        """The reply of the last step."""
        last = model.Response()
        for number, step in enumerate(flow.steps):
            if step.commit:
                ctx.commit()
            for _ in range(step.rounds or 1):
                if step.signal:
                    await ctx.signal(api.FlowModel.nudge)
                last = await one_round(ctx, f"step {number}", step)
            if step.crash:
                raise RuntimeError("as told")
            if step.anew:
                return ctx.continue_as_new(api.Flow(id=flow.id, steps=flow.steps[number + 1 :]))
        return last


async def one_round(ctx: WorkflowContext, name: str, step: api.FlowStep) -> model.Response:
    call, undo, pause = two(step.id, step.actions), two(step.id, step.undo), (step.pause_ms or 50) / 1000
    if step.target is not None:
        call = Call(step.target.service, step.target.method, call.request, call.reply)
    steps = ctx.gather(
        *(ctx.step(name, call, retries=step.retries, pause=pause, compensate=undo) for _ in range(step.width or 1))
    )
    replies: list[model.Response] = (await ctx.first(steps, ctx.sleep(3600)))[1] if step.limited else await steps
    return replies[-1] if replies else model.Response()


def two(id: str, actions: list[model.RequestAction]) -> Call[model.Response]:
    return model.EventSourcedTwoClient.call(model.Request(id=id, actions=actions))
