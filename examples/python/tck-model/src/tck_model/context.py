"""The model of an action that uses the imports of the host."""

from datetime import timedelta

from stead import Action, ActionContext, Gone

from .proto.stead.tck.v1 import context as api

MILLISECOND = timedelta(milliseconds=1)


class Importing(Action, api.ContextModel):
    def fetch(self, ctx: ActionContext, request: api.Outgoing) -> api.Incoming:
        headers = {"authorization": f"Bearer {ctx.secret(request.secret)}"} if request.secret else None
        timeout = request.timeout_ms * MILLISECOND if request.timeout_ms else None
        answer = ctx.fetch(request.url, method=request.method, headers=headers, body=request.body, timeout=timeout)
        return api.Incoming(status=answer.status, headers=dict(answer.headers), body=answer.text())

    def fulfil(self, ctx: ActionContext, wish: api.Wish) -> api.Fulfilled:
        for name, value in wish.headers.items():
            ctx.header(name, value)
        for name, value in wish.trailers.items():
            ctx.trailer(name, value)
        try:
            ctx.sleep(wish.sleep_ms * MILLISECOND)
        except Gone as gone:
            print(f"woken with code {gone.code.value}")
            raise
        return api.Fulfilled(timeout_ms=None if ctx.timeout is None else ctx.timeout // MILLISECOND)
