"""Journals of a host under test, as `stead fixtures` writes them: a file for each entity."""

from __future__ import annotations

import json
import os
import shlex
import sys
from base64 import b64decode
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

from stead._ambient import Ambient
from stead._contract import Encoded
from stead.build.text_file import read_text
from stead.entity import EventSourced, EventSourcedInstance, snapshots_of
from stead.function import read
from stead.testing.entities import EntityScenario
from stead.testing.picture import picture

E = TypeVar("E", bound=EventSourced)


class Fault(Exception):
    """Why an entity does not pass."""


def fixtures(
    function: type[E], folder: str | os.PathLike[str], *, other_states: bool = False
) -> dict[str, EntityScenario[E]]:
    """The entities whose journals are in a folder, by their ids. `stead fixtures SERVICE --out DIR` writes it.

        def test_stored_carts_can_be_read() -> None:
            fixtures(Cart, "tests/fixtures")

    For each entity, these have to give the same state: all events; a snapshot in the middle and the events after it; the
    host's own snapshot, if there is one that `restore` can read, and the events after it; and the code that was live when the
    files were written, unless `other_states` says that this code makes another state of the events. An error names the file,
    and the event with its number and type.
    """
    found: dict[str, EntityScenario[E]] = {}
    faults: list[str] = []
    for file in _files(Path(folder)):
        try:
            fixture = json.loads(read_text(file))
            with Ambient(0, None):
                scenario = _scenario(function, fixture, other_states)
        except (ValueError, Fault) as fault:
            faults.append(f"{file}: {fault}")
        else:
            found[fixture["id"]] = scenario
    if faults:
        raise AssertionError("\n".join(faults))
    return found


def _files(folder: Path) -> list[Path]:
    files = sorted(folder.glob("*.json"))
    if not files:
        command = f"stead fixtures SERVICE --out {shlex.quote(str(folder))}"
        raise AssertionError(f"{folder} has no fixtures; `{command}` writes them")
    return files


def _scenario(function: type[E], fixture: Any, other_states: bool) -> EntityScenario[E]:
    """The entity, after it has passed all checks."""
    if not isinstance(fixture, dict) or not {"journal", "id", "events"} <= fixture.keys():
        raise Fault("it has no `journal`, `id` and `events`, so it is not a fixture")
    name, journal = function.__qualname__, function._declared.journal_name
    if fixture["journal"] != journal:
        raise Fault(f"it is from the journal {fixture['journal']}, and {name} has the journal {journal}")

    def restored(snapshot: Encoded) -> EventSourcedInstance:
        instance = EventSourcedInstance(function, fixture["id"])
        instance.restore(snapshot)
        return instance

    events = fixture["events"]
    middle = len(events) // 2
    whole = EventSourcedInstance(function, fixture["id"])
    _fold(whole, events[:middle])
    own = whole.snapshot()
    _fold(whole, events[middle:])

    if own is not None and not _same(_fold(restored(own), events[middle:]), whole):
        raise Fault(
            f"a snapshot after {middle} of {len(events)} events, and the others after it, give another state than all events"
        )
    snapshot = fixture.get("snapshot")
    if snapshot is not None:
        seq = snapshot["seq"]
        try:
            old = restored(_message(snapshot))
        except Exception:
            # The host applies all events instead.
            old = None
        if old is not None and not _same(_fold(old, [event for event in events if event["seq"] > seq]), whole):
            raise Fault(
                f"the host's snapshot after event {seq}, and the events after it, give another state than all events: "
                "have `restore` refuse it, or read it as it was meant"
            )
    now = whole.snapshot()
    if fixture.get("state") is not None and now is not None and not other_states:
        _compare(function, _message(fixture["state"]), now)

    scenario = EntityScenario(function, fixture["id"])
    scenario._journal = [_timed(event) for event in events]
    scenario._live = whole
    scenario._schedule.is_given = True
    return scenario


def _compare(function: type[EventSourced], old: Encoded, now: Encoded) -> None:
    intended = "if that is intended, pass `other_states=True`"
    try:
        was, new = (read(snapshots_of(function), state, "the state of the live code") for state in (old, now))
    except ValueError as fault:
        raise Fault(f"{fault}; {intended}") from None
    if was != new:
        other = "" if sys.platform == "wasi" else "; if the code is the same, try `python -m stead.testing`"
        raise Fault(f"the state is {new}, and was {was} with the live code; {intended}{other}")


def _same(one: EventSourcedInstance, other: EventSourcedInstance) -> bool:
    return bool(picture(one.state) == picture(other.state))


def _fold(instance: EventSourcedInstance, events: list[Any]) -> EventSourcedInstance:
    """Applies events, and names the one that cannot be read."""
    for event in events:
        try:
            instance.apply([_timed(event)])
        except Exception as fault:
            kind = "" if isinstance(fault, ValueError) else f"{type(fault).__name__}: "
            raise Fault(f"event {event['seq']} ({event['type']}): {kind}{fault}") from fault
    return instance


def _timed(event: Any) -> tuple[Encoded, int]:
    time = event.get("time")
    return _message(event), round(datetime.fromisoformat(time).timestamp() * 1000) if time else 0


def _message(stored: Any) -> Encoded:
    return Encoded(stored["type"], b64decode(stored["data"], validate=True))
