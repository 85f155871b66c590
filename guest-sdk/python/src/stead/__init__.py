"""Write stateful functions for Stead in Python.

A function is a class that inherits from its kind and from the service of a .proto, for which `stead build` writes typed
classes. `examples/python/shopping-cart` is a complete one. docs/languages/python.md explains the kinds.
"""

from stead import _clients
from stead.action import Action, Requests
from stead.call import Call, Metadata, StreamedCall
from stead.connections import Connections, OpenConnection
from stead.context import (
    ActionContext,
    AnyContext,
    AsyncActionContext,
    Context,
    EntityContext,
    ReplicatedContext,
    ValueContext,
)
from stead.deleted import Deleted
from stead.entity import EventSourced
from stead.http import HttpRequest, HttpResponse, HttpStream
from stead.message import DecodeError, Enum, Message, decode, encode
from stead.rejection import Code, Gone, Rejected
from stead.replicated import Replicated
from stead.value import Value
from stead.view import View
from stead.workflow import Progress, Workflow, WorkflowContext

__all__ = [
    "Action",
    "ActionContext",
    "AnyContext",
    "AsyncActionContext",
    "Call",
    "Code",
    "Connections",
    "Context",
    "DecodeError",
    "Deleted",
    "EntityContext",
    "Enum",
    "EventSourced",
    "Gone",
    "HttpRequest",
    "HttpResponse",
    "HttpStream",
    "Message",
    "Metadata",
    "OpenConnection",
    "Progress",
    "Rejected",
    "Replicated",
    "ReplicatedContext",
    "Requests",
    "StreamedCall",
    "Value",
    "ValueContext",
    "View",
    "Workflow",
    "WorkflowContext",
    "decode",
    "encode",
]

__version__ = "0.4.0"

_clients.install()
