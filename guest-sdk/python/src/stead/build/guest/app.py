"""The component's exports: the contract on one side, the functions of the user on the other. componentize-py makes a component
of this module, which has no functions yet; `describe` loads them in its first calls, during `stead build`."""

# First, so that the runtime finds the SDK's classes in place of the generated ones.
import contract
import entity  # noqa: F401
import importer
import stdlib
from componentize_py_types import Err, Ok
from stead import __version__, _ambient, _environment, _host, _tasks, action, view
from stead._contract import Command, Encoded, Outcome, StateChange
from stead.call import whole_ms
from stead.event_types import event_types
from stead.function import FUNCTIONS
from stead.rejection import Rejected
from stead.replicated import entity as replicated
from wit_world.exports.action import Conclusion
from wit_world.imports.types import Description

#: The actions that this WebAssembly instance has created, by their services.
ACTIONS: dict[str, action.ActionInstance] = {}


class Discovery:
    def describe(self) -> Description:
        if importer.descriptors is None:
            importer.load()
        if importer.descriptors is None:
            # The build has another task.
            return Description(b"", [], "")
        declared = [function._declared for function in FUNCTIONS.values()]
        return Description(importer.descriptors + event_types(FUNCTIONS), declared, f"stead-sdk-python/{__version__}")


class Action:
    def handle(self, service: str, command: Command) -> Conclusion:
        _ambient.begin_call(command.metadata)
        found = ACTIONS.get(service)
        if found is None:
            # An instance that has run an action runs nothing else.
            _ambient.sleep = _sleep
            _host.current.tasks = contract.Tasks()
            found = ACTIONS[service] = action.ActionInstance(FUNCTIONS[service])
        _environment.misses.report_early()
        answer, effects = found.handle(command)
        if _ambient.after_action is not None:
            _ambient.after_action()
        return Conclusion(Err(answer) if isinstance(answer, Rejected) else Ok(answer), effects)


class Replicated:
    def handle(self, service: str, entity_id: str, command: Command) -> Outcome:
        _ambient.begin_call(command.metadata)
        _environment.misses.report_early()
        try:
            return replicated.handle(FUNCTIONS[service], entity_id, command)
        except Rejected as rejected:
            raise Err(rejected) from None


class View:
    def update(self, service: str, entity_id: str, row: Encoded | None, events: list[Encoded]) -> StateChange:
        _ambient.begin_call()
        times = _ambient.take_times(events)
        try:
            return view.update(FUNCTIONS[service], entity_id, row, events, times)
        except ValueError as fault:
            raise Err(str(fault)) from None


def _sleep(seconds: float) -> None:
    _tasks.note_blocking()
    _host.current.sleep(whole_ms(seconds))


_ambient.install()
_ambient.sleep = _ambient.Ambient(None, None).sleep
stdlib.save()
