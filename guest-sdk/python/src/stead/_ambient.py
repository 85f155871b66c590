"""Stands between a function and Python's own clock and random numbers.

The memory of an interpreter is part of the component, so a generator that was seeded at import would give each instance the same
numbers. And a workflow needs the same time and numbers at each replay. So `install` replaces the functions of the standard
library with ones that follow the `Ambient` in use, and otherwise do what they did.
"""

from __future__ import annotations

import gc
import os
import random
import sys
import time
from collections.abc import Callable, Sequence
from datetime import UTC, date, datetime, tzinfo
from types import FrameType
from typing import Any

from stead import _uuids
from stead._contract import Encoded, Entry
from stead._random import MASK, split_mix

#: Keeps these numbers apart from those of `ctx.random()` with the same seed.
STREAM = 0x6D61_7468_2E72_616E
CANNOT_SLEEP = "only an action can call time.sleep: an entity has ctx.timer, and a workflow awaits ctx.sleep"


class Ambient:
    """A time, and random numbers that follow from a seed. What is None stays as it is."""

    def __init__(self, now_ms: int | None, seed: int | None) -> None:
        self.now_ms = now_ms
        self.state = None if seed is None else split_mix(seed ^ STREAM)[1]
        #: Takes the place of the global generator after `random.seed(..)`.
        self.seeded: Any = None
        self.uuids: dict[str, Any] | None = None
        self._before: list[Ambient | None] = []

    def bits(self, count: int) -> int:
        if count < 0:
            raise ValueError("the number of bits must not be negative")
        words = []
        for _ in range((count + 63) // 64):
            self.state, word = split_mix(self.state or 0)
            words.append(word.to_bytes(8, "little"))
        return int.from_bytes(b"".join(words), "little") >> -count % 64

    def sleep(self, seconds: float) -> None:
        raise RuntimeError(CANNOT_SLEEP)

    def __enter__(self) -> None:
        self._before.append(use(self))

    def __exit__(self, *_: object) -> None:
        use(self._before.pop())


current: Ambient | None = None
#: The stored time of the event that `apply` or `update` has received. The clock shows it, whatever is `current`.
event_ms: int | None = None
#: A component counts the calls of its host. A generator without a seed of the user's gets a new one in each.
call = 0
#: The metadata of the present call, which has the settings.
metadata: Sequence[Entry] = ()
#: Each removes something that the next call must not see.
before_next_call: list[Callable[[], None]] = []
#: Runs when an action has handled a call.
after_action: Callable[[], None] | None = None
#: What `time.sleep` does without an `Ambient`.
sleep: Callable[[float], None] = time.sleep
#: While the modules of a component are imported: what `os.urandom` has returned.
drawn: set[bytes] | None = None
#: Those of them that seed no generator, each with the module and the line that asked.
constants: dict[bytes, tuple[str, int]] = {}

_urandom = os.urandom
_time = time.time
_global: Any = vars(random)["_inst"]
#: The generator in C, which `random.Random` inherits from.
_Twister: Any = random.Random.__mro__[1]
#: The interpreter may still point to them.
_replaced: list[Any] = []
#: Holds what belongs to no `Ambient` with a seed while one is in use.
_outside = Ambient(None, None)


def begin_call(its_metadata: Sequence[Entry] = ()) -> None:
    global call, metadata
    call += 1
    metadata = its_metadata
    while before_next_call:
        before_next_call.pop()()


def use(ambient: Ambient | None) -> Ambient | None:
    """Returns the previous one."""
    global current
    if not _replaced:
        install()
    before = _source() or _outside
    previous, current = current, ambient
    if (after := _source() or _outside) is not before:
        before.uuids = _uuids.exchange(after.uuids, after.state)
    return previous


def seed_of(*texts: str) -> int:
    """FNV-1a of 64 bits."""
    digest = 0xCBF2_9CE4_8422_2325
    for byte in "\0".join(texts).encode():
        digest = (digest ^ byte) * 0x100_0000_01B3 & MASK
    return digest


def take_times(events: list[Encoded]) -> list[int]:
    """Takes the message `stead.EventTimes` from the end of the host's events."""
    if not events or events[-1].type_name != "stead.EventTimes":
        return [0] * len(events)
    return memoryview(events.pop().data).cast("Q").tolist()


def _now_ms() -> int | None:
    if event_ms is not None:
        return event_ms
    return None if current is None else current.now_ms


def _source() -> Ambient | None:
    return None if current is None or current.state is None else current


class _Builtin:
    """Like the function that it replaces, it does not become a method in a class."""

    def __init__(self, original: Any, run: Callable[..., Any]) -> None:
        self.__name__ = self.__qualname__ = original.__name__
        self.__doc__ = original.__doc__
        self._run = run

    def __call__(self, *arguments: Any, **options: Any) -> Any:
        return self._run(*arguments, **options)


def install() -> None:
    new: dict[int, Any] = {}

    def replace(module: Any, name: str, run: Callable[..., Any]) -> None:
        original = getattr(module, name)
        _replaced.append(original)
        setattr(module, name, new.setdefault(id(original), _Builtin(original, run)))

    for name in ("time", "monotonic", "perf_counter"):
        replace(time, name, _clock(getattr(time, name), lambda now_ms: now_ms / 1000))
        replace(time, f"{name}_ns", _clock(getattr(time, f"{name}_ns"), lambda now_ms: now_ms * 1_000_000))
    for name, of in (
        ("clock_gettime", lambda now_ms: now_ms / 1000),
        ("clock_gettime_ns", lambda now_ms: now_ms * 1_000_000),
    ):
        if hasattr(time, name):
            replace(time, name, _clock(getattr(time, name), of))
    for name in ("gmtime", "localtime", "ctime"):
        replace(time, name, _of_now(getattr(time, name), 0, lambda: time.time()))
    replace(time, "asctime", _of_now(time.asctime, 0, lambda: time.localtime()))
    replace(time, "strftime", _of_now(time.strftime, 1, lambda: time.localtime()))
    replace(time, "sleep", lambda seconds: (sleep if current is None else current.sleep)(seconds))
    replace(os, "urandom", _random_bytes)
    replace(random, "_urandom", _random_bytes)
    _install_dates()
    _install_generators()
    for name in ("random", "getrandbits", "gauss", "seed", "getstate", "setstate"):
        replace(random, name, getattr(_global, name))
    # A test may have imported the code under test before: `from time import time`.
    for name, module in list(sys.modules.items()):
        if name != __name__ and name.partition(".")[0] not in sys.stdlib_module_names:
            names = getattr(module, "__dict__", {})
            for key in [key for key, value in names.items() if id(value) in new]:
                names[key] = new[id(names[key])]


def _clock(real: Callable[..., Any], of: Callable[[int], Any]) -> Callable[..., Any]:
    return lambda *which: real(*which) if (now_ms := _now_ms()) is None else of(now_ms)


def _of_now(real: Callable[..., Any], position: int, now: Callable[[], Any]) -> Callable[..., Any]:
    """For a function whose parameter at `position` is the present time by default."""

    def run(*arguments: Any) -> Any:
        if _now_ms() is not None and arguments[position:] in ((), (None,)):
            return real(*arguments[:position], now())
        return real(*arguments)

    return run


def _random_bytes(count: int) -> bytes:
    if (source := _source()) is not None:
        return source.bits(8 * count).to_bytes(count, "little")
    found = _urandom(count)
    if drawn is not None:
        drawn.add(found)
        _note_constant(found)
    return found


def _note_constant(found: bytes) -> None:
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module == __name__ and frame.f_code.co_name == "twister":
            return
        if module.partition(".")[0] not in ("stead", *sys.stdlib_module_names):
            constants[found] = (module, frame.f_lineno)
            return
        frame = frame.f_back


def warnings_of_constants(package: str) -> list[str]:
    """For the places where the modules of a package have drawn random bytes while they were imported."""
    return [
        f"warning: line {line} of {module} draws random bytes during the build, so they are the same in every instance, "
        "and whoever has the module has them; draw them in a handler, and keep a lasting key as a secret"
        for module, line in sorted(set(constants.values()))
        if module.partition(".")[0] == package
    ]


def _install_dates() -> None:
    """These methods are written in C, and ask the system. A subclass in their place would fail `isinstance` and miss what was
    imported before, so they are replaced in the dictionary behind the class."""
    real_now = vars(datetime)["now"]

    def now(cls: type[datetime], tz: tzinfo | None = None) -> Any:
        now_ms = _now_ms()
        return real_now(cls, tz) if now_ms is None else cls.fromtimestamp(now_ms / 1000, tz)

    def utcnow(cls: type[datetime]) -> Any:
        return now(cls, UTC).replace(tzinfo=None)

    def today(cls: type[date]) -> date:
        return cls.fromtimestamp(time.time())

    methods: list[tuple[type, Any]] = [(datetime, now), (datetime, utcnow), (date, today)]
    for kind, method in methods:
        replace_method(kind, method.__name__, classmethod(method))


def replace_method(kind: type, name: str, method: object) -> None:
    """Changes a class that is written in C, which `setattr` refuses."""
    (attributes,) = gc.get_referents(vars(kind))
    _replaced.append(attributes[name])
    attributes[name] = method
    (getattr(sys, "_clear_internal_caches", None) or sys._clear_type_cache)()


def _is_chance(seed: Any) -> bool:
    """Whether a module seeds its generator with the time or with random bytes. Both are those of the build."""
    if drawn is None:
        return False
    if isinstance(seed, bytes):
        constants.pop(seed, None)
        return seed in drawn
    if not isinstance(seed, int | float):
        return False
    is_time = any(abs(seed - _time() * unit) < 3600 * unit for unit in (1, 10**3, 10**6, 10**9))
    numbers = {int.from_bytes(each, order): each for each in drawn for order in ("big", "little")}
    if seed in numbers:
        constants.pop(numbers[int(seed)], None)
    return is_time or seed in numbers


def _install_generators() -> None:
    generator: Any = random.Random
    real_seed, real_setstate = generator.seed, generator.setstate

    def seed(self: Any, a: Any = None, version: int = 2) -> None:
        if self is _global and (source := _source()) is not None:
            source.seeded = None if a is None else random.Random(a)
        elif a is None or _is_chance(a):
            self._is_fixed, self._call, self.gauss_next = False, None, None
        else:
            real_seed(self, a, version)
            fix(self)

    def setstate(self: Any, state: Any) -> None:
        if self is _global and (source := _source()) is not None:
            self = source.seeded = random.Random(0)
        real_setstate(self, state)
        fix(self)

    def fix(self: Any) -> None:
        # All entities of an instance share the global one, so its seed lasts for one call.
        self._is_fixed, self._call = self is not _global, call

    def twister(self: Any) -> Any:
        """Where the next number comes from; None if from the `Ambient`."""
        if self._is_fixed:
            return self
        if (source := _source()) is not None:
            return source.seeded if self is _global else None
        if self._call != call:
            real_seed(self, int.from_bytes(_random_bytes(16)))
            self._call = call
        return self

    def getstate(self: Any) -> Any:
        if self is _global and (source := _source()) is not None:
            self = source.seeded = source.seeded or random.Random(source.bits(128))
        twister(self)
        return real_getstate(self)

    def fraction(self: Any) -> Any:
        found = twister(self)
        return getrandbits(self, 53) / (1 << 53) if found is None else _Twister.random(found)

    def getrandbits(self: Any, count: int, /) -> Any:
        found = twister(self)
        return current.bits(count) if found is None and current is not None else _Twister.getrandbits(found, count)

    def gauss(self: Any, mu: float = 0.0, sigma: float = 1.0) -> Any:
        """It draws two numbers and keeps one, which must not reach another call or `Ambient`."""
        found = twister(self)
        if found is not None:
            return real_gauss(found, mu, sigma)
        self.gauss_next = None
        number = real_gauss(self, mu, sigma)
        self.gauss_next = None
        return number

    real_getstate, real_gauss = generator.getstate, generator.gauss
    # Generators from before keep their numbers until the first call of a host.
    generator._is_fixed, generator._call = False, 0
    generator.seed, generator.getstate, generator.setstate = seed, getstate, setstate
    generator.random, generator.getrandbits, generator.gauss = fraction, getrandbits, gauss
