"""The process of a test host. Requests are lines of JSON on its stdin, and it ends when that does: also if this process is
killed."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import IO, cast
from urllib.parse import unquote


def stead_binary() -> str:
    beside = shutil.which("stead", path=str(Path(sys.executable).parent))
    return os.environ.get("STEAD_BINARY") or beside or "stead"


class HostProcess:
    def __init__(self) -> None:
        self._binary = stead_binary()
        try:
            self._child = subprocess.Popen([self._binary, "test-host"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        except OSError as fault:
            raise RuntimeError(
                f"{self._binary} cannot be started ({fault.strerror}); install Stead, or set STEAD_BINARY"
            ) from None
        self._stdin, self._stdout = cast(IO[bytes], self._child.stdin), cast(IO[bytes], self._child.stdout)
        self._lock = threading.Lock()
        #: The whole log, once the host has ended.
        self.last_log: str | None = None

    def ask(self, **request: object) -> str:
        line = json.dumps(request).encode() + b"\n"
        with self._lock:
            if self.last_log is not None:
                raise RuntimeError("the test host has ended")
            with suppress(BrokenPipeError):
                self._stdin.write(line)
                self._stdin.flush()
            try:
                word, text = _parsed(self._stdout.readline())
            except BaseException:
                # The next request would get the response to this one.
                self.end()
                raise
        if word == "ok":
            return text
        if word == "error":
            raise RuntimeError(text)
        self.end()
        # Exit code 2: it does not know the command.
        if self._child.returncode == 2:
            raise RuntimeError(f"{self._binary} is too old for this SDK; update it")
        raise RuntimeError(f"the test host has ended\n{text}".strip())

    def end(self) -> None:
        """Returns when the host has ended and its store is deleted."""
        if self.last_log is not None:
            return
        with suppress(BrokenPipeError):
            self._stdin.close()
        # The host ends at a signal too, and a forked process may keep its stdin open.
        self._child.terminate()
        with self._stdout as lines:
            self.last_log = dict(map(_parsed, lines)).get("end", "")
        self._child.wait()


def _parsed(line: bytes) -> tuple[str, str]:
    word, _, text = line.decode().strip().partition(" ")
    return word, unquote(text)
