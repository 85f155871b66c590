"""Runs a component until the functions of the user are loaded, and writes it as it is then.

The core modules are linked as the component says, but by hand, because their memory and globals must be read afterwards. This
takes the place of componentize-py's own initialisation, which compiles the whole interpreter each time: here its compiled form is
kept, and a build takes a second.
"""

from __future__ import annotations

import secrets
import struct
import time
from collections.abc import Callable
from contextlib import suppress
from threading import Event, Thread
from typing import Any

from stead.build import component, module
from stead.build.binary import Section, sections
from stead.build.component import Alias, Builtin, Bundle, Component
from stead.build.fault import BuildError
from wasmtime import (
    Config,
    Engine,
    Func,
    FuncType,
    Global,
    Instance,
    Memory,
    Module,
    Store,
    Trap,
    TrapCode,
    WasmtimeError,
)

DESCRIBE = "stead:function/discovery@0.1.0#describe"

#: How long the user's modules may take.
LOADING_SECONDS_MAX = 60

#: Smaller pieces of free memory are not worth clearing. At both ends of each, the allocator may have its own notes.
FREE_BYTES_MIN, ALLOCATOR_BYTES = 2048, 64

#: By the beginning of an import: what a module does with it.
REFUSED = {"wasi:clocks": "waits", "wasi:sockets": "opens a connection", "wasi:filesystem": "looks for files"}

#: Answers what the component asks for while it loads: a name and a value; None means that there is nothing.
Answer = Callable[[str, bytes], bytes | None]


class Running:
    """A component whose functions can be called."""

    def __init__(self, binary: bytes, answer: Answer) -> None:
        config = Config()
        with suppress(WasmtimeError):
            # Without a place for it, each build compiles the interpreter again.
            config.cache = True
        config.epoch_interruption = True
        self.answer = answer
        self.component: Component = component.read(binary)
        engine = self.engine = Engine(config)
        self.store = Store(engine)
        self.store.set_epoch_deadline(1)
        self.modules = [Module(engine, module.exposed(each)) for each in self.component.modules]
        self.instances: list[Any] = []
        #: By module: its exports.
        self.running: dict[int, Any] = {}
        self.fault: BaseException | None = None
        #: When the task began, or last got on with work that is sure to end.
        self.since = time.monotonic()
        for planned in self.component.instances:
            if isinstance(planned, Bundle):
                self.instances.append(planned)
                continue
            wanted = self.modules[planned.module].imports
            imports = [self._find(planned.arguments[each.module], each.name or "", each.type) for each in wanted]
            exports = Instance(self.store, self.modules[planned.module], imports).exports(self.store)
            self.instances.append(exports)
            self.running[planned.module] = exports
        self.memory: Memory = self._exported("memory")
        # There is one thread, so it keeps Python's lock. The runtime would take and release it for each value of a call.
        self._exported("PyGILState_Ensure")(self.store)

    def _exported(self, name: str) -> Any:
        for exports in self.running.values():
            if name in exports:
                return exports[name]
        raise ValueError(f"the component has no {name}")

    def _find(self, instance: int, name: str, kind: Any) -> Any:
        found = self.instances[instance]
        if not isinstance(found, Bundle):
            return found[name]
        sort, index = found.items[name]
        return self._item(sort, index, kind)

    def _item(self, sort: int, index: int, kind: Any) -> Any:
        item = self.component.core[sort][index]
        if isinstance(item, Alias):
            return self._find(item.instance, item.name, kind)
        return Func(self.store, kind, self._host_function(item, kind))

    def _host_function(self, function: Builtin, kind: FuncType) -> Callable[..., Any]:
        """What stands in for the host. Functions that are not here would leave a trace in the component's memory that means
        nothing to the next host, such as the number of an open file."""
        functions: dict[str, Callable[..., Any]] = {
            "stead:function/calls@0.1.0#call": self._call,
            "wasi:cli/environment#get-environment": self._nothing,
            "wasi:cli/environment#get-arguments": self._nothing,
            # No folder is open, here as later. Python looks for the file of every syntax error.
            "wasi:filesystem/preopens#get-directories": self._nothing,
            "wasi:random/random#get-random-bytes": self._random,
            # Extension modules in Rust seed their hash tables.
            "wasi:random/random#get-random-u64": lambda: secrets.randbits(64) - (1 << 63),
            "wasi:random/insecure-seed#insecure-seed": self._seed,
            "wasi:clocks/wall-clock#now": self._now,
            "wasi:clocks/monotonic-clock#now": time.monotonic_ns,
        }
        unversioned = function.name if function.name in functions else _without_version(function.name)
        found = functions.get(unversioned)
        if found is None:

            def refuse(*_: int) -> None:
                does = next((text for prefix, text in REFUSED.items() if function.name.startswith(prefix)), "")
                text = (
                    f"a module {does or 'needs the host'} while it is imported ({function.name}); no host is there yet"
                )
                raise self._failed(BuildError(text))

            return refuse
        if found in (self._call, self._random):
            return lambda *arguments: found(self._item(0, function.realloc or 0, None), *arguments)
        return found

    def _failed(self, fault: BaseException) -> BaseException:
        self.fault = fault
        return fault

    def _read(self, at: int, length: int) -> bytes:
        return bytes(self.memory.read(self.store, at, at + length))

    def _give(self, realloc: Any, content: bytes, at: int) -> None:
        """Puts a list of bytes into memory, and its place and length at `at`."""
        place = realloc(self.store, 0, 0, 1, len(content))
        self.memory.write(self.store, content, place)
        self.memory.write(self.store, struct.pack("<II", place, len(content)), at)

    def _call(self, realloc: Any, *arguments: int) -> None:
        """Answers a call of another function: its service, its method, the request and metadata, and where the result
        belongs."""
        _, _, method, method_length, about, about_length, _, _, result = arguments
        asked = self._read(method, method_length).decode(), self._read(about, about_length)
        try:
            answer = self.answer(*asked)
        except BaseException as fault:
            raise self._failed(fault) from None
        self.memory.write(self.store, struct.pack("<II", answer is None, 0), result)
        if answer is not None:
            self._give(realloc, answer, result + 4)
        else:
            # A rejection without a text and without details.
            self._give(realloc, b"", result + 8)
            self._give(realloc, b"", result + 16)

    def _random(self, realloc: Any, length: int, result: int) -> None:
        self._give(realloc, secrets.token_bytes(length), result)

    def _seed(self, result: int) -> None:
        self.memory.write(self.store, secrets.token_bytes(16), result)

    def _nothing(self, result: int) -> None:
        self.memory.write(self.store, struct.pack("<II", 4, 0), result)

    def _now(self, result: int) -> None:
        seconds, nanoseconds = divmod(time.time_ns(), 1_000_000_000)
        self.memory.write(self.store, struct.pack("<QI", seconds, nanoseconds), result)

    def describe(self, is_limited: bool = True) -> None:
        """Has the component do its next task."""
        ended, self.since = Event(), time.monotonic()

        def interrupt() -> None:
            while (left := self.since + LOADING_SECONDS_MAX - time.monotonic()) > 0:
                if ended.wait(left):
                    return
            self.engine.increment_epoch()

        if is_limited:
            Thread(target=interrupt, daemon=True).start()
        try:
            result = self._exported(DESCRIBE)(self.store)
            self._exported(f"cabi_post_{DESCRIBE}")(self.store, result)
        except (WasmtimeError, Trap) as trap:
            if isinstance(trap, Trap) and trap.trap_code == TrapCode.INTERRUPT:
                raise BuildError(
                    f"the module is not imported after {LOADING_SECONDS_MAX} s: does it wait for something, or loop?"
                ) from None
            raise self.fault or BuildError(f"the interpreter crashed: {trap}") from None
        finally:
            ended.set()
        if self.fault is not None:
            raise self.fault

    def written(self, binary: bytes) -> bytes:
        """The component in its present state."""
        out, index = [binary[:8]], 0
        for section in sections(memoryview(binary)):
            if section.id == 1:
                section = Section(1, memoryview(self._module(index, section.data)))
                index += 1
            out.append(section.encoded())
        return b"".join(out)

    def _module(self, index: int, original: memoryview) -> bytes:
        exports = self.running.get(index)
        state: dict[int, int | float] = {}
        for number, each in module.globals_of(original).items():
            if each.mutable and exports is not None:
                value: Global = exports[module.EXPORTED.format(number)]
                state[number] = value.value(self.store)
        defines_memory = any(section.id == module.MEMORY for section in sections(original))
        memory = self._memory_in_use() if defines_memory else None
        return module.with_state(original, state, memory)

    def _memory_in_use(self) -> bytes:
        """The memory with zeros in place of what was freed, which then takes no room in the component. To find those places, it
        allocates all that it can without growing, and then puts the memory back as it was."""
        size = self.memory.data_len(self.store)
        original = self.memory.read(self.store, 0, size)
        cleared = bytearray(original)
        allocate = self._exported("malloc")
        self.store.set_limits(memory_size=size)
        length = 1 << size.bit_length() - 1
        while length >= FREE_BYTES_MIN:
            if place := allocate(self.store, length):
                start, end = place + ALLOCATOR_BYTES, place + length - ALLOCATOR_BYTES
                cleared[start:end] = bytes(end - start)
            else:
                length //= 2
        self.store.set_limits(memory_size=-1)
        self.memory.write(self.store, original, 0)
        return bytes(cleared)


def _without_version(name: str) -> str:
    interface, _, function = name.partition("#")
    return f"{interface.partition('@')[0]}#{function}"
