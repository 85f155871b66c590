"""A consumer and a view of the event-sourced model's journals."""

from stead import Action, ActionContext, Code, Rejected, View

from .event_sourced import stamped
from .proto.stead.tck.v1 import action, model
from .proto.stead.tck.v1 import reader as api


class Consumer(Action, api.EventConsumer):
    def persisted(self, ctx: ActionContext, event: model.Persisted) -> action.ActionResponse:
        if event.value.startswith("poison"):
            raise Rejected(Code.FAILED_PRECONDITION, f"{event.value} is poison")
        if event.value == "trap":
            raise RuntimeError("as told")
        return action.ActionResponse()


class Rows(View, api.ModelView, journal="tck-model"):
    """One row for each entity."""

    def update(self, entity_id: str, row: api.ModelRow | None, event: model.Persisted) -> api.ModelRow:
        if event.value == "no row":
            raise RuntimeError("as told")
        row = row or api.ModelRow()
        return api.ModelRow(id=entity_id, text=row.text + stamped(event.value), events=row.events + 1)
