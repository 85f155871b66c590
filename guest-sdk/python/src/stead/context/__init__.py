"""The contexts that handlers get beside their requests, and the types that their methods name."""

from stead.call import Call, Claims, Duration, Metadata, StreamedCall
from stead.connections import Connections
from stead.context.actions import ActionContext, AnyActionContext, AsyncActionContext
from stead.context.base import EPOCH, AnyContext, Forward, Later
from stead.context.entities import Context, EntityContext, ReplicatedContext, ValueContext
from stead.http import Body, HttpRequest, HttpResponse, HttpStream
from stead.message import Message
from stead.rejection import Code, Rejected

__all__ = [
    "EPOCH",
    "ActionContext",
    "AnyActionContext",
    "AnyContext",
    "AsyncActionContext",
    "Body",
    "Call",
    "Claims",
    "Code",
    "Connections",
    "Context",
    "Duration",
    "EntityContext",
    "Forward",
    "HttpRequest",
    "HttpResponse",
    "HttpStream",
    "Later",
    "Message",
    "Metadata",
    "Rejected",
    "ReplicatedContext",
    "StreamedCall",
    "ValueContext",
]
