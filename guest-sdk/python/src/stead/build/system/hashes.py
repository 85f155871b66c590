"""The two functions of `hashlib` that need OpenSSL. They are RustCrypto's here, and have the limits and errors of CPython."""

from __future__ import annotations

from functools import cache
from importlib import import_module
from operator import index
from typing import Any

from stead.build.system import imports

#: The crate in `stead/build/native/kdf`.
KDF = "_stead_kdf"
#: The limits of OpenSSL.
MEMORY_BYTES_DEFAULT, INT_MAX = 32 << 20, (1 << 31) - 1


@cache
def library() -> Any:
    if KDF not in imports.linked:
        raise RuntimeError(
            "hashes of passwords are missing, because the SDK's interpreter was made without Rust: get Rust from "
            "https://rustup.rs, run `rustup target add wasm32-wasip2`, and build the module again"
        )
    return imports.extension(KDF)


def _bytes(value: Any) -> bytes:
    return bytes(memoryview(value))


def _positive(value: Any, what: str) -> int:
    if index(value) < 1:
        raise ValueError(f"{what} must be greater than 0.")
    if value > INT_MAX:
        raise OverflowError(f"{what} is too great.")
    return index(value)


def pbkdf2_hmac(hash_name: str, password: Any, salt: Any, iterations: int, dklen: int | None = None) -> bytes:
    digest = import_module("hashlib").new(hash_name)
    key = bytearray(digest.digest_size if dklen is None else _positive(dklen, "key length"))
    cost = _positive(iterations, "iteration value")
    if not library().derive(digest.name, _bytes(password), _bytes(salt), key, cost, 0, 0):
        raise ValueError(f"unsupported hash type {hash_name}")
    return bytes(key)


def scrypt(password: Any, *, salt: Any, n: int, r: int, p: int, maxmem: int = 0, dklen: int = 64) -> bytes:
    n, r, p = index(n), index(r), index(p)
    if n < 2 or n & (n - 1):
        raise ValueError("n must be a power of 2.")
    if not 0 <= maxmem <= INT_MAX:
        raise ValueError(f"maxmem must be positive and smaller than {INT_MAX}")
    if not 0 < dklen <= INT_MAX:
        raise ValueError(f"dklen must be greater than 0 and smaller than {INT_MAX}")
    key, cost = bytearray(dklen), n.bit_length() - 1
    fits = r > 0 and p > 0 and cost < 16 * r and 128 * r * (n + p + 2) <= (maxmem or MEMORY_BYTES_DEFAULT)
    if not (fits and library().derive("scrypt", _bytes(password), _bytes(salt), key, cost, r, p)):
        raise ValueError("Invalid parameter combination for n, r, p, maxmem.")
    return bytes(key)


def adjust(module: Any) -> None:
    module.pbkdf2_hmac, module.scrypt = pbkdf2_hmac, scrypt
    module.__all__ += ("pbkdf2_hmac",)
