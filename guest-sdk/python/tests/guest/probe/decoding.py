"""Compares the decoder in Rust with the one in Python. A module must import this, so that its build finds the types."""

import gc
import math
import random
import sys
from datetime import UTC, datetime, timedelta
from operator import attrgetter

from stead._codec import RANGES, varint
from stead.message import Enum, Message, decode, encode, field
from stead.wellknown import Duration, Timestamp


class Color(Enum):
    NONE = 0
    RED = -1


VALUES = {kind: [0, 1, 127, 128, low, high - 1] for kind, (low, high) in RANGES.items()} | {
    "bool": [False, True],
    "string": ["", "kettle", "süß ☕\0", "x" * 200],
    "bytes": [b"", b"\xff" * 200],
    "float": [0.0, -0.0, 0.1, math.inf],
    "double": [0.0, -0.0, 0.1, -math.inf, math.nan],
    "color": [0, -1, 7],
    "time": [datetime(1970, 1, 1, tzinfo=UTC), datetime(1969, 7, 20, 20, 17, 40, 5, UTC)],
    "duration": [timedelta(0), timedelta(seconds=-1.5)],
    "thing": [],
}
TYPES = {"color": lambda: Color, "time": lambda: Timestamp, "duration": lambda: Duration, "thing": lambda: Thing}
SHAPES = {
    "one": {},
    "maybe": {"optional": True},
    "either": {"oneof": "choice"},
    "many": {"repeated": True},
    "loose": {"repeated": True, "packed": False},
    "by": {"key": "sint32"},
}
NAMES = [(shape, kind) for shape in SHAPES for kind in VALUES]
FIELDS = {
    f"{shape}_{kind}": field(number, TYPES.get(kind, kind), native=kind in ("time", "duration"), **SHAPES[shape])
    for number, (shape, kind) in enumerate(NAMES, 1)
}
Thing = type(Message)("Thing", (Message,), {**FIELDS}, name="probe.Thing")
values_of = attrgetter(*FIELDS)


def some(numbers, names):
    def value(kind):
        return some(numbers, numbers.sample(NAMES, 1)) if kind == "thing" else numbers.choice(VALUES[kind])

    def values(shape, kind):
        if shape == "by":
            return {key: value(kind) for key in (-300, 0, 2)}
        return [value(kind), value(kind)] if shape in ("many", "loose") else value(kind)

    return Thing(**{f"{shape}_{kind}": values(shape, kind) for shape, kind in names})


def is_read(data):
    """Whether Rust reads it. Then it must give what Python does, in values and types."""
    found = Thing.__decode_usual__(data)
    if found is not None:
        wanted = Thing.__decode__(data, 0, len(data))
        assert repr(values_of(found)) == repr(values_of(wanted)), data
    return found is not None


def compare():
    numbers = random.Random(7)
    gc.collect()
    references = sys.getrefcount(Thing), sys.getrefcount(Color.RED)
    for name in NAMES:
        data = encode(some(numbers, [name, (numbers.choice(["one", "many", "by"]), numbers.choice([*VALUES]))]))
        assert is_read(data), data
        at = numbers.randrange(len(data) + 1)
        is_read(data[:at])
        is_read(data[:at] + numbers.randbytes(1) + data[at + 1 :])
        is_read(data + data)
    for kind in ("bool", "color", *(kind for kind in RANGES if "fixed" not in kind)):
        tag = varint(FIELDS[f"one_{kind}"].number << 3)
        # Numbers that are too large for their type, or too long.
        assert is_read(tag + b"\xff" * 9 + b"\x7f") and is_read(tag + b"\x81\x80\x80\x80\x10")
        assert not is_read(tag + b"\x80" * 10 + b"\0")
    gc.collect()
    assert (sys.getrefcount(Thing), sys.getrefcount(Color.RED)) == references


def leave_to_python():
    deep = Thing()
    for _ in range(40):
        deep = Thing(one_thing=deep)
    for data, wanted in [
        (encode(Thing(either_bool=True)) + encode(Thing(either_string="a")), Thing(either_string="a")),
        (encode(Thing(one_string="a")) + encode(Thing(one_int32=1)), Thing(one_string="a", one_int32=1)),
        (encode(Thing(one_int32=1)) + b"\xf8\x7f\0", Thing(one_int32=1)),
        (memoryview(encode(Thing(one_string="a"))), Thing(one_string="a")),
        (encode(deep), deep),
    ]:
        assert not is_read(data) and decode(Thing, data) == wanted
