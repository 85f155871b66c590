"""The exported resource of the contract. componentize-py finds it by the name of this module."""

from componentize_py_types import Err
from stead import _ambient, _environment
from stead._contract import Command, Encoded, Outcome
from stead.entity import EventSourcedInstance
from stead.function import FUNCTIONS
from stead.rejection import Rejected
from stead.value import ValueInstance
from stead.workflow.instance import WorkflowInstance

INSTANCES = {"event-sourced": EventSourcedInstance, "value": ValueInstance, "workflow": WorkflowInstance}


class Instance:
    def __init__(self, entity_type: str, entity_id: str) -> None:
        _ambient.begin_call()
        function = FUNCTIONS[entity_type]
        self.entity = INSTANCES[function._kind](function, entity_id)

    def restore(self, state: Encoded) -> None:
        _ambient.begin_call()
        try:
            self.entity.restore(state)
        except ValueError as fault:
            raise Err(str(fault)) from None

    def apply(self, events: list[Encoded]) -> None:
        _ambient.begin_call()
        times = _ambient.take_times(events)
        try:
            if isinstance(self.entity, EventSourcedInstance):
                self.entity.apply(zip(events, times, strict=True))
            else:
                self.entity.apply(events)
        except ValueError as fault:
            raise Err(str(fault)) from None

    def handle(self, command: Command) -> Outcome:
        _ambient.begin_call(command.metadata)
        _environment.misses.report_early()
        try:
            return self.entity.handle(command)
        except Rejected as rejected:
            raise Err(rejected) from None

    def snapshot(self) -> Encoded | None:
        _ambient.begin_call()
        return self.entity.snapshot()
