"""Finds the methods that the host or the SDK answers itself, without a handler."""

from __future__ import annotations

from stead.service import Rpc, Service

_OF_WORKFLOWS = {
    "start": "because that starts the workflow; move the code to `run`",
    "signal": "because that is a signal; wait for it in `run`, with ctx.signal",
    "cancel": "because that cancels the workflow; give its steps compensations",
}


def is_connection(kind: str, rpc: Rpc) -> bool:
    return rpc.streamed_in and rpc.streamed_out and kind in ("event-sourced", "value")


def is_live(kind: str, service: type[Service], rpc: Rpc) -> bool:
    """Whether the host answers it by a unary method. A replicated entity without such a one has a streamed command."""
    if not rpc.streamed_out or kind == "action" or is_connection(kind, rpc):
        return False
    if kind != "replicated":
        return True
    unary = [other for other in service.__rpcs__.values() if not other.streamed_out]
    return any(other.request is rpc.request and other.reply is rpc.reply for other in unary)


def why_uncalled(kind: str, service: type[Service], rpc: Rpc) -> str | None:
    """The reason and the cure, or None if a handler would be called."""
    if kind == "view":
        return "because the host answers the methods of a view; remove the handler, or move the rpc to an action"
    if is_live(kind, service, rpc):
        cure = "remove the handler, or move the rpc to an action"
        if kind == "replicated":
            cure = "add `option (stead.streamed_command) = true` to the rpc, or remove the handler"
        return f"because the host answers a live method by a unary one; {cure}"
    if kind != "workflow":
        return None
    if rpc.role == "query" and rpc.reply is not None and rpc.reply.__type_name__ == "stead.workflow.v1.Status":
        return "because the SDK answers with the status; remove the handler, or give the rpc another response"
    return _OF_WORKFLOWS.get(rpc.role)
