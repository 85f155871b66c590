"""Replaces the extension module behind the package `argon2-cffi`, as far as that uses it. The algorithm is RustCrypto's."""

from __future__ import annotations

import binascii
import re
from base64 import b64decode, b64encode
from hmac import compare_digest
from typing import Any, NoReturn

from stead.build.system.hashes import library

#: In the order of their numbers.
VARIANTS = ("argon2d", "argon2i", "argon2id")
#: A PHC string. Some libraries have written the parameters in another order.
ENCODED = re.compile(rb"\$(\w+)(?:\$v=(\d\d))?\$((?:[mtp]=\d{1,10},?){3})\$([A-Za-z0-9+/]*)\$([A-Za-z0-9+/]*)")
U32_MAX = 0xFFFF_FFFF
#: Some error codes of the reference implementation.
OK, WRONG_PARAMETER, UNREADABLE, MISMATCH = 0, -25, -32, -35
MESSAGES = {
    OK: b"OK",
    WRONG_PARAMETER: (
        b"Argon2 needs version 16 or 19, and at least: 8 bytes of salt, a hash_len of 4, a time_cost and a parallelism "
        b"of 1, and a memory_cost of 8 times the parallelism"
    ),
    UNREADABLE: b"Decoding failed",
    MISMATCH: b"The password does not match the supplied hash",
}


def _derive(kind: int, version: int, m: int, t: int, p: int, password: Any, salt: Any, key: bytearray) -> int:
    are_costs_right = 1 <= t <= U32_MAX and 1 <= p < 1 << 24 and 8 * p <= m <= U32_MAX
    if not (are_costs_right and version in (16, 19) and len(salt) >= 8 and len(key) >= 4):
        return WRONG_PARAMETER
    if not library().derive(VARIANTS[kind], bytes(password), bytes(salt), key, t, m, p, version):
        # A code would become a VerificationError, which callers take for a wrong password.
        raise MemoryError(
            f"Argon2 needs {m >> 10} MiB, more than this function has left: give it memory_max_mib={(m >> 9) + 64}, "
            "or lower memory_cost"
        )
    return OK


class ffi:
    """An array of C is a `bytearray` here."""

    NULL = None

    @staticmethod
    def new(_kind: str, content: int | bytes) -> bytearray:
        return bytearray(content)

    @staticmethod
    def string(array: bytearray, *_: int) -> bytes:
        return bytes(array)

    buffer = string


class lib:
    ARGON2_OK, ARGON2_VERIFY_MISMATCH, ARGON2_VERSION_NUMBER = OK, MISMATCH, 19
    Argon2_d, Argon2_i, Argon2_id = range(3)
    argon2_error_message = MESSAGES.get

    @staticmethod
    def argon2_encodedlen(*_: int) -> int:
        """The array grows by itself."""
        return 0

    @staticmethod
    def argon2_hash(*arguments: Any) -> int:
        t, m, p, password, _, salt, _, raw, length, encoded, _, kind, version = arguments
        key = bytearray(length) if raw is None else raw
        code = _derive(kind, version, m, t, p, password, salt, key)
        if code == OK and encoded is not None:
            head = f"${VARIANTS[kind]}$v={version}$m={m},t={t},p={p}".encode()
            encoded[:] = b"$".join([head, *(b64encode(each).rstrip(b"=") for each in (salt, key))])
        return code

    @staticmethod
    def argon2_verify(encoded: bytearray, password: bytearray, _length: int, kind: int) -> int:
        found = ENCODED.fullmatch(bytes(encoded))
        if found is None or found[1].decode() != VARIANTS[kind]:
            return UNREADABLE
        costs = dict(re.findall(rb"(\w)=(\d+)", found[3]))
        try:
            m, t, p = int(costs[b"m"]), int(costs[b"t"]), int(costs[b"p"])
            salt, wanted = b64decode(found[4] + b"=="), b64decode(found[5] + b"==")
        except (KeyError, binascii.Error):
            return UNREADABLE
        key = bytearray(len(wanted))
        code = _derive(kind, int(found[2] or 16), m, t, p, password, salt, key)
        return code or (OK if compare_digest(key, wanted) else MISMATCH)

    @staticmethod
    def argon2_ctx(*_: Any) -> NoReturn:
        raise NotImplementedError("a function has no argon2.low_level.core: use hash_secret_raw")


def adjust(module: Any) -> None:
    """The package would allow only one lane, for lack of threads. Here the lanes take turns."""
    module._is_wasm = lambda: False
