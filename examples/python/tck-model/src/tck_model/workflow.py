"""The workflow model: one step after the other."""

from stead import Call, Workflow, WorkflowContext

from .proto.stead.tck.v1 import model
from .proto.stead.tck.v1 import workflow as api


class Steps(Workflow, api.FlowModel, journal="tck-flow"):
    async def run(self, ctx: WorkflowContext, flow: api.Flow) -> model.Response:
        """The reply of the last step."""
        last = model.Response()
        for number, step in enumerate(flow.steps):
            call = two(step.id, step.actions)
            if step.target is not None:
                call = Call(step.target.service, step.target.method, call.request, call.reply)
            last = await ctx.step(
                f"step {number}",
                call,
                retries=step.retries,
                pause=0.05,
                compensate=two(step.id, step.undo),
            )
            if step.crash:
                raise RuntimeError("as told")
        return last


def two(id: str, actions: list[model.RequestAction]) -> Call[model.Response]:
    return model.EventSourcedTwoClient.call(model.Request(id=id, actions=actions))
