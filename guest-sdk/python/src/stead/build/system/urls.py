"""Has urllib report a failed connection with `URLError`. It does so only for errors at the sending, but a socket of a function
sends, or fails, when the response is read."""

from __future__ import annotations

from functools import wraps
from typing import Any

from stead.rejection import Rejected


def adjust(module: Any) -> None:
    do_open = module.AbstractHTTPHandler.do_open
    # Each is the socket's error too, for code that catches that.
    kinds: list[type[OSError]] = [ConnectionError, PermissionError]
    errors = {kind: type("URLError", (module.URLError, kind), {}) for kind in kinds}

    @wraps(do_open)
    def opened(*arguments: Any, **named: Any) -> Any:
        try:
            return do_open(*arguments, **named)
        except OSError as error:
            if type(error) in errors and isinstance(error.__cause__, Rejected):
                raise errors[type(error)](error) from error.__cause__
            raise

    module.AbstractHTTPHandler.do_open = opened
