"""Keys that an older SDK has stored in another encoding."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any
from unittest.mock import Mock

import pytest
from stead import Message
from stead._codec import varint
from stead.message import decode, encode, field
from stead.replicated import Counter, Map, Set
from stead.replicated.place import maker
from stead.testing.data import FakeData
from stead.testing.host import FakeHost

LINES = (Path(__file__).parents[2] / "src/replicated/older_keys.txt").read_text().splitlines()
CASES = dict(line.split(":") for line in LINES if not line.startswith("#"))


class Key(Message, name="test.Key"):
    counts: dict[str, int] = field(1, "int32", key="string")
    low: int | None = field(2, "int32", oneof="pick")
    high: int | None = field(4, "int32", oneof="pick")
    middle: int = field(3, "int32")
    inner: Key | None = field(5, lambda: Key)
    x: float = field(6, "double")
    y: float = field(20, "float")


class Reversed(Message, name="test.Reversed"):
    second: int = field(2, "int32")
    first: int = field(1, "int32")


class Plain(Message, name="test.Plain"):
    first: int = field(1, "int32")
    second: int = field(2, "int32")


@pytest.fixture(autouse=True)
def data() -> Iterator[Mock]:
    host = FakeHost()
    host.data = Mock(wraps=FakeData())
    with host.standing_in():
        yield host.data


def view(kind: Any) -> Any:
    """All views have one place, so one of bytes writes as an older SDK did."""
    return maker(kind, "field")([b"field"])


def equal_key(stored: bytes) -> Key:
    key = decode(Key, stored)
    key.counts = dict(sorted(key.counts.items()))
    key.x += 0.0
    key.y += 0.0
    if key.inner is not None:
        key.inner = equal_key(encode(key.inner))
    return key


@pytest.mark.parametrize("name", CASES)
def test_an_older_key_is_found(name: str) -> None:
    for stored in CASES.values():
        view(Set[bytes]).add(bytes.fromhex(stored))
        view(Map[bytes, Counter])[bytes.fromhex(stored)].add(1)
    key = equal_key(bytes.fromhex(CASES[name]))
    assert not view(Set[Key]).add(key)
    assert view(Map[Key, Counter])[key].add(1) == 2
    for collection in (view(Set[Key]), view(Map[Key, Counter])):
        assert key in collection
        assert collection.discard(key)
        assert key not in collection
        assert len(collection) == len(CASES) - 1


def test_fields_in_their_declared_order_are_found() -> None:
    view(Set[bytes]).add(b"\x10\2\x08\1")
    assert Reversed(first=1, second=2) in view(Set[Reversed])


def test_a_removal_takes_all_equal_keys_and_no_other() -> None:
    random = Random(1)
    keys: dict[bytes, Key] = {}
    for _ in range(150):
        names = random.sample(["", "a", "\b\1", "long" * 40], random.randrange(4))
        counts = {name: random.randrange(2) for name in names}
        parts = [encode(Key(counts=counts)), encode(Key(middle=random.randrange(2)))]
        inner = b"".join(random.sample(parts, 2))
        stored = random.choice([inner, b"\x2a" + varint(len(inner)) + inner])
        view(Set[bytes]).add(stored)
        keys[stored] = equal_key(stored)
    for removed in list(keys.values()):
        view(Set[Key]).discard(removed)
        keys = {stored: key for stored, key in keys.items() if key != removed}
        assert list(view(Set[bytes])) == sorted(keys)


def test_a_search_skips_most_keys(data: Mock) -> None:
    for number in range(1000):
        view(Set[bytes]).add(encode(Key(counts={"a": 1, "b": number * 2})))
    assert Key(counts={"a": 1, "b": 777}) not in view(Set[Key])
    assert sum(call.args[2] for call in data.set_elements.call_args_list) < 20


def test_a_search_skips_numbers_that_begin_with_the_highest_byte(data: Mock) -> None:
    for number in range(100):
        view(Set[bytes]).add(encode(Key(middle=number * 128 + 127)))
    assert Key(middle=5) not in view(Set[Key])
    assert data.set_elements.call_count < 10


def test_a_key_of_many_parts_is_found() -> None:
    stored = encode(Key(counts={str(number): 1 for number in range(300)}))
    view(Set[bytes]).add(stored)
    assert equal_key(stored) in view(Set[Key])


def test_an_unreadable_key_does_not_fail_a_search() -> None:
    view(Set[bytes]).add(b"\x2a\x09\x18\1")
    assert Key(inner=Key(middle=1)) not in view(Set[Key])


def test_an_ordinary_key_takes_one_call(data: Mock) -> None:
    view(Set[Plain]).add(Plain(first=1, second=2))
    assert len(data.method_calls) == 1
