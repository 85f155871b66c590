"""Atomic commands in the test kit."""

import re
from pathlib import Path
from typing import Any

import pytest
from stead import Code
from stead.testing import scenario
from tck_model.event_sourced import Configured, Two
from tck_model.proto.stead.tck.v1 import model

CASES = Path(__file__).parents[3] / "tck-model/tests/together.txt"
STEPS: dict[str, Any] = {
    "fail": model.Fail(message="no"),
    "forward": model.Forward(id="d"),
    "delete": model.Delete(),
    "erase": model.Erase(),
    "crash": model.Crash(),
    "set_timer": model.SetTimer(name="t", after_ms=1),
}


def steps(word: str) -> list[model.RequestAction]:
    match re.split("([*:])", word, maxsplit=1):
        case [times, "*", rest]:
            return steps(rest) * int(times)
        case [entity, ":", rest]:
            return [model.RequestAction(together=model.Together(id=entity, actions=steps(rest)))]
        case ["read"]:
            return []
    step: dict[str, Any] = {word: STEPS[word]} if word in STEPS else {"emit": model.Emit(value=word)}
    return [model.RequestAction(**step)]


def request(words: str) -> model.Request:
    return model.Request(actions=[step for word in words.split() for step in steps(word)])


def test_the_kit_has_the_rules_and_errors_of_the_host() -> None:
    others = [scenario(Two, "b"), scenario(Two, "c")]
    home = scenario(Two, "a").with_participants(*others)

    def states() -> str:
        return ",".join(each.state.text for each in [home, *others])

    for words, expected in re.findall("(.*) => (.*)", CASES.read_text()):
        before = states()
        rejection = home.when(Two.call, request(words)).rejection
        assert (f"{rejection.code.value} {rejection.message}" if rejection else states()) == expected, words
        assert rejection is None or states() == before, words
    with pytest.raises(AssertionError, match="the scenario has no participant tck-two/d"):
        home.when(Two.call, request("d:x"))


def test_the_crash_of_a_participant_undoes_the_events_and_timers_of_all() -> None:
    other = scenario(Two, "b")
    home = scenario(Two, "a").with_participants(other)
    with pytest.raises(RuntimeError, match="as told"):
        home.when(Two.call, request("x set_timer b:x b:set_timer b:crash"))
    for each in (home, other):
        assert (each.state.text, each.advance(1).fired) == ("", [])
    home.when(Two.call, request("b:set_timer"))
    assert len(other.advance(1).fired) == 1


def test_a_service_that_is_missing_among_the_participants_fails_the_test() -> None:
    home = scenario(Two, "a").with_participants(scenario(Configured, "b"))
    with pytest.raises(AssertionError, match="the scenario has no participant tck-two/b"):
        home.when(Two.call, request("b:x"))


def test_a_key_that_is_too_long_is_refused() -> None:
    scenario(Two, "a").when(Two.call, request("ä" * 513 + ":x")).then_rejected(Code.INVALID_ARGUMENT)
