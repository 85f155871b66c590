"""The message of `stead/deleted.proto`."""

from __future__ import annotations

from stead.message import Enum, Message, field


class Deleted(Message, name="stead.Deleted"):
    """An entity no longer exists.

    A consumer's method with this request gets it after the entity's last event, with the entity's id in the metadata
    `ce-subject`. A method that takes a `google.protobuf.Any` finds it with `event.unpack(Deleted)`; for event-sourced
    entities it gets it only if a .proto of the module imports `stead/deleted.proto`.

    A view of value entities gets it if its `update` takes it. Otherwise, and in every view of event-sourced entities, the row
    is deleted.
    """

    class Reason(Enum):
        #: Its own code or an operator deleted it.
        DELETED = 0
        #: Nobody wrote to it for as long as its type or a command had said.
        EXPIRED = 1
        #: Its data must go from every place, also from the consumer's copies.
        ERASED = 2

    reason: Deleted.Reason = field(1, lambda: Deleted.Reason)
