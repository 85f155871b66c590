"""What a function calls while it runs: the imports of the contract, or a test's stand-in for them."""

from __future__ import annotations

from typing import Protocol

from stead._contract import Answer, Effect, Place, RegisterClock, Tally, Target
from stead.http import HttpRequest, HttpResponse
from stead.rejection import Code, Gone, Rejected


class HostData(Protocol):
    """The interface `data` of the contract. A change that would exceed a limit raises `Rejected`."""

    def counter(self, at: Place) -> int: ...
    def counter_add(self, at: Place, n: int) -> int: ...
    def flag(self, at: Place) -> bool: ...
    def flag_enable(self, at: Place) -> None: ...
    def register(self, at: Place) -> bytes | None: ...
    def register_set(self, at: Place, value: bytes, clock: RegisterClock) -> bool: ...
    def set_size(self, at: Place) -> int: ...
    def set_contains(self, at: Place, element: bytes) -> bool: ...
    def set_elements(self, at: Place, after: bytes | None, most: int) -> list[bytes]: ...
    def set_insert(self, at: Place, element: bytes) -> bool: ...
    def set_add(self, at: Place, element: bytes) -> bool: ...
    def set_remove(self, at: Place, element: bytes) -> bool: ...
    def set_clear(self, at: Place) -> None: ...
    def map_size(self, at: Place) -> int: ...
    def map_contains(self, at: Place, key: bytes) -> bool: ...
    def map_keys(self, at: Place, after: bytes | None, most: int) -> list[bytes]: ...
    def map_remove(self, at: Place, key: bytes) -> bool: ...
    def map_clear(self, at: Place) -> None: ...
    def votes(self, at: Place) -> Tally: ...
    def vote(self, at: Place, vote: bool) -> None: ...


class Host(Protocol):
    @property
    def data(self) -> HostData: ...

    def header(self, name: str, value: str) -> None:
        """Raises a `ValueError` that says what is wrong with the entry."""

    def trailer(self, name: str, value: str) -> None: ...

    def receive(self) -> bytes | None: ...

    def send(self, answer: Answer, effects: list[Effect]) -> None: ...

    def call(self, target: Target) -> bytes: ...

    def sleep(self, milliseconds: int) -> None: ...

    def now_ms(self) -> int:
        """The time in an action."""

    def fetch(self, request: HttpRequest) -> HttpResponse: ...

    def secret(self, name: str) -> str:
        """Raises a `ValueError` that says what an operator has to do."""


class NoHost:
    """Outside a component and a scenario."""

    @property
    def data(self) -> HostData:
        raise RuntimeError("there is no host with replicated data: in a test, use `with scenario.data() as entity`")

    def header(self, name: str, value: str) -> None:
        pass

    def trailer(self, name: str, value: str) -> None:
        pass

    def receive(self) -> bytes | None:
        raise Gone(Code.CANCELLED)

    def send(self, answer: Answer, effects: list[Effect]) -> None:
        raise Gone(Code.CANCELLED)

    def call(self, target: Target) -> bytes:
        raise Rejected(Code.UNAVAILABLE, "there is no host to call anything")

    def sleep(self, milliseconds: int) -> None:
        raise Gone(Code.CANCELLED)

    def now_ms(self) -> int:
        return 0

    def fetch(self, request: HttpRequest) -> HttpResponse:
        raise Rejected(Code.UNAVAILABLE, "there is no host to send the request")

    def secret(self, name: str) -> str:
        raise ValueError("there is no host to ask for secrets")


current: Host = NoHost()
