"""What all kinds of function have in common: their declaration, and how a handler is called."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from typing import Any, ClassVar, TypeVar

from stead._contract import EMPTY, NO_ANSWER, Answer, Encoded, EntityType, Entry, Forwarded, Reply
from stead._handlers import HandlerError, async_method, missing_method, similar_name, warn_of
from stead._uncalled import is_connection, is_live, why_uncalled
from stead.call import STREAM_TURN
from stead.context import EntityContext, Forward, Later
from stead.lifetime import ONLY_FOR
from stead.message import DecodeError, Message, decode, encode
from stead.rejection import Code, Rejected
from stead.service import Rpc, Service

F = TypeVar("F", bound="Function")
T = TypeVar("T")

#: How many entities share a WebAssembly instance, and so a Python interpreter of 12 MB.
SHARE_DEFAULT = 64
#: `CO_COROUTINE` and `CO_ASYNC_GENERATOR`. To import `inspect` would take memory in every interpreter.
ASYNC = 0x80 | 0x200
#: `CO_VARARGS`
VARARGS = 0x04


class Method:
    """A method of a service, and the handler that serves it."""

    __slots__ = ("service", "rpc", "handler", "request", "reply", "may_be_silent")

    def __init__(self, service: str, rpc: Rpc, handler: Callable[..., Any], may_be_silent: bool) -> None:
        self.service = service
        self.rpc = rpc
        self.handler = handler
        self.request = rpc.request
        self.reply = rpc.reply
        #: Whether an answer may be nothing, as in an action.
        self.may_be_silent = may_be_silent

    def read(self, payload: bytes) -> Message | None:
        """The request."""
        if self.request is None:
            return None
        try:
            return decode(self.request, payload)
        except DecodeError as fault:
            raise Rejected(Code.INVALID_ARGUMENT, f"the request is {fault}") from None

    def rejected_late(self) -> RuntimeError:
        """After a rejection the host would store nothing and keep the changed state. After a crash it loads the entity
        again."""
        name = self.handler.__qualname__
        return RuntimeError(f"{name} was rejected after the state had changed: reject commands in their handlers")

    def answer(self, reply: Any) -> Answer:
        """What the handler returned, for the host."""
        kind = type(reply)
        if kind is self.reply:
            return Reply(encode(reply))
        if kind is Later:
            return self.answer(reply.compute())
        if kind is Forward:
            return Forwarded(reply.call._target())
        if reply is None and self.reply is None:
            return EMPTY
        if reply is NO_ANSWER or (reply is None and self.may_be_silent):
            return NO_ANSWER
        wanted = "None" if self.reply is None else f"a {self.reply.__qualname__}"
        raise TypeError(f"{self.handler.__qualname__} returned {reply!r}; it must return {wanted}")


class Function:
    """The base of all kinds. A class that inherits from a kind and from a service is a function of the module."""

    _kind: ClassVar[str]
    _service: ClassVar[type[Service]]
    _methods: ClassVar[dict[str, Method]]
    _declared: ClassVar[EntityType]

    def __init_subclass__(cls, **other: Any) -> None:
        """Gets the settings that no kind has taken. A mixin may still want them."""
        try:
            super().__init_subclass__(**other)
        except TypeError:
            if not other:
                raise
            hooks = [vars(base).get("__init_subclass__") for base in cls.__mro__]
            known = [name for hook in hooks if hook for name in _keywords(hook)]
            unknown = next((name for name in other if name not in known), None)
            if unknown is None:
                raise
            if unknown in ONLY_FOR:
                raise TypeError(
                    f"{cls.__qualname__} has no setting {unknown}, which is for {ONLY_FOR[unknown]}"
                ) from None
            similar = similar_name(unknown, known)
            hint = f"did you mean {similar}?" if similar else f"it has {', '.join(known)}"
            raise TypeError(f"{cls.__qualname__} has no setting {unknown}; {hint}") from None


def _keywords(hook: Any) -> list[str]:
    return list(getattr(getattr(hook, "__func__", None), "__kwdefaults__", None) or ())


def is_async(handler: Any) -> bool:
    return bool(getattr(getattr(handler, "__code__", None), "co_flags", 0) & ASYNC)


def _takes_context_and_request(handler: Any) -> bool:
    return _takes(handler, 3)


def _takes(handler: Any, arguments: int) -> bool:
    code = getattr(handler, "__code__", None)
    if code is None or code.co_flags & VARARGS:
        return True
    given = arguments + hasattr(handler, "__self__")
    return bool(code.co_argcount - len(handler.__defaults__ or ()) <= given <= code.co_argcount)


#: The functions of this module, by their services.
FUNCTIONS: dict[str, type[Function]] = {}
#: The build sets the name of the project here.
project = ""


def declare(
    function: type[Function],
    journal: str | None,
    settings: Mapping[str, int | str | None],
    *,
    snapshot_every: int = 0,
    passivate_after_ms: int = 0,
    handlers: bool = True,
) -> None:
    """Makes `function` one of the module, unless it has no service: then it is a base of others."""
    services: list[Any] = [base for base in function.__mro__ if "__rpcs__" in vars(base) and base is not Service]
    name = function.__qualname__
    if not services:
        if journal is not None:
            raise TypeError(f"{name} has a journal, but no service: inherit from the class of a service of your .proto")
        return
    service = services[0]
    if len(services) > 1:
        both = f"{service.__service__} and {services[1].__service__}"
        raise TypeError(f"{name} serves {both}; a function has one service: write a class for each")
    if journal is None:
        raise TypeError(
            f"{name} needs the name of its journal, which must never change: "
            f'class {name}({function.__mro__[1].__name__}, {service.__name__}, journal="{name.lower()}")'
        )
    other = FUNCTIONS.get(service.__service__)
    if other is not None and (other.__module__, other.__qualname__) != (function.__module__, name):
        raise TypeError(f"{other.__qualname__} and {name} both serve {service.__service__}")
    function._service = service
    function._methods = {}
    _warn_of_uncalled_handlers(function, service)
    for rpc in service.__rpcs__.values() if handlers else ():
        if is_live(function._kind, service, rpc):
            continue
        if is_connection(function._kind, rpc):
            function._methods[rpc.name] = Method(service.__service__, rpc, _turns_of(function, rpc), True)
            continue
        is_command = rpc.streamed_out and function._kind == "replicated"
        role = "the (stead.streamed_command) " if is_command else ""
        handler = _handler(function, rpc.attribute, f"{role}{service.__service__}/{rpc.name}", "request")
        function._methods[rpc.name] = Method(service.__service__, rpc, handler, function._kind == "action")
    given = [Entry(key, str(value)) for key, value in settings.items() if value is not None]
    function._declared = EntityType(
        service.__service__,
        function._kind,
        # Actions and views store nothing under a name of their own.
        service.__service__ if function._kind in ("action", "view") else journal,
        snapshot_every,
        passivate_after_ms,
        given,
    )
    FUNCTIONS[service.__service__] = function


def _handler(function: type[Function], attribute: str, needed_by: str, *more: str) -> Callable[..., Any]:
    """`more` are its parameters after the context."""
    handler: Callable[..., Any] | None = getattr(function, attribute, None)
    if handler is None or handler is vars(function._service).get(attribute):
        raise missing_method(function, attribute, needed_by)
    if is_async(handler) and function._kind != "action":
        raise async_method(function, attribute, "only actions can wait: call an action with ctx.effect or ctx.forward")
    parameters = ["self", "ctx", *more]
    if not _takes(handler, len(parameters)):
        text = f"{function.__qualname__}.{attribute} needs these parameters: def {attribute}({', '.join(parameters)})"
        raise HandlerError(text, handler)
    return handler


def _turns_of(function: type[Function], rpc: Rpc) -> Callable[..., Any]:
    """One handler for the three of a connection. All are required, so that a misspelt name cannot skip a check."""
    needed_by = f"the connection {rpc.service}/{rpc.name}"
    stem = rpc.attribute.rstrip("_")
    for other in function._service.__rpcs__.values():
        if other.attribute in (f"{stem}_opened", f"{stem}_closed"):
            raise HandlerError(f"{needed_by} needs the name {other.attribute}; rename the rpc {other.name}", function)
    opened = _handler(function, f"{stem}_opened", needed_by, "request")
    received = _handler(function, rpc.attribute, needed_by, "message")
    closed = _handler(function, f"{stem}_closed", needed_by)

    def turn(entity: Function, ctx: EntityContext, request: Message) -> Any:
        match ctx.metadata.get(STREAM_TURN):
            case "opened":
                reply = opened(entity, ctx, request)
            case "message":
                reply = received(entity, ctx, request)
            case "closed":
                reply = closed(entity, ctx)
            case _:
                raise TypeError(f"{rpc.name} is a connection; in a test, open it with scenario.connect")
        return NO_ANSWER if reply is None else reply

    turn.__qualname__ = f"a handler of {needed_by}"
    return turn


def _warn_of_uncalled_handlers(function: type[Function], service: type[Service]) -> None:
    for rpc in service.__rpcs__.values():
        handler = getattr(function, rpc.attribute)
        is_own = handler is not vars(service)[rpc.attribute] and hasattr(handler, "__code__")
        reason = why_uncalled(function._kind, service, rpc)
        if is_own and reason and _takes_context_and_request(handler):
            text = f"{function.__qualname__}.{rpc.attribute} is never called for {rpc.service}/{rpc.name}, {reason}"
            warn_of(HandlerError(text, handler))


def once(compute: Callable[[type[F]], T]) -> Callable[[type[F]], T]:
    """Remembers what a declaration says. It is first read when it is needed, because it may name classes that come after
    it."""
    known: dict[type[F], T] = {}

    def remembered(function: type[F]) -> T:
        if function not in known:
            known[function] = compute(function)
        return known[function]

    return remembered


def find(function: type[Function], method: str) -> Method:
    found = function._methods.get(method)
    if found is None:
        text = f"{function._declared.service} has no method {method}"
        raise Rejected(Code.UNIMPLEMENTED, text)
    return found


def _parts(annotation: Any) -> list[Any]:
    inner = getattr(annotation, "__args__", None)
    return [part for each in inner for part in _parts(each)] if inner else [annotation]


def named_types(annotation: Any, scope: dict[str, Any], where: str) -> dict[str, type[Message]]:
    """The message types of an annotation, `A | B` or `list[A]`, by their full names."""
    if isinstance(annotation, str):
        try:
            annotation = eval(annotation, scope)
        except Exception as fault:
            raise TypeError(f"the type of {where} cannot be read: {fault}") from None
    messages = [kind for kind in _parts(annotation) if isinstance(kind, type) and issubclass(kind, Message)]
    if not messages:
        raise TypeError(f"{where} needs a type: a message of your .proto, or several: `A | B`")
    return {kind.__type_name__: kind for kind in messages}


def parameter_types(function: Callable[..., Any], position: int) -> dict[str, type[Message]]:
    """The message types that a parameter of a method takes."""
    name = function.__code__.co_varnames[position]
    where = f"the parameter {name!r} of {function.__qualname__}"
    return named_types(function.__annotations__.get(name), function.__globals__, where)


def attribute_types(owner: type, name: str) -> dict[str, type[Message]]:
    """The message types of an attribute that a class declares."""
    for base in owner.__mro__:
        annotation = base.__annotations__.get(name) if base is not object else None
        if annotation is not None and base.__module__ != __package__ + ".value":
            return named_types(annotation, vars(sys.modules[base.__module__]), f"{base.__qualname__}.{name}")
    raise TypeError(f"{owner.__qualname__} does not say what it stores: declare `{name}: YourMessage` in the class")


def read(kinds: dict[str, type[Message]], message: Encoded, what: str) -> Message:
    """Decodes a stored message of one of these types, or raises a `ValueError`."""
    kind = kinds.get(message.type_name)
    if kind is None:
        raise ValueError(f"{what} is of type {message.type_name}")
    return decode(kind, message.data)


def encoded(message: Message) -> Encoded:
    return Encoded(message.__type_name__, encode(message))
