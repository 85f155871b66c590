"""Replaces the extension module of the package `bcrypt`. The cipher is RustCrypto's."""

from __future__ import annotations

import os
import re
from base64 import b64decode, b64encode
from hmac import compare_digest
from importlib.metadata import version
from typing import Any, NoReturn

from stead.build.system.hashes import library

ALPHANUMERIC = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#: bcrypt orders the digits of base64 in its own way.
TO_OWN = bytes.maketrans(ALPHANUMERIC + b"+/", b"./" + ALPHANUMERIC)
FROM_OWN = bytes.maketrans(b"./" + ALPHANUMERIC, ALPHANUMERIC + b"+/")
SALT = re.compile(rb"\$2[abxy]\$(0[4-9]|[12]\d|3[01])\$([./A-Za-z0-9]{21}[.Oeu])")
PASSWORD_BYTES_MAX = 72

__version_ex__ = version("bcrypt")
__title__ = "bcrypt"
__author__ = __copyright__ = __email__ = __license__ = __summary__ = __uri__ = ""

RELEASE = tuple(map(int, re.findall(r"\d+", __version_ex__)))
if RELEASE < (4, 1):
    raise ImportError(f"bcrypt {__version_ex__} does not run in a function: install 4.1 or later")


def _encoded(data: bytes | bytearray) -> bytes:
    return b64encode(data).rstrip(b"=").translate(TO_OWN)


def gensalt(rounds: int = 12, prefix: bytes = b"2b") -> bytes:
    if prefix not in (b"2a", b"2b"):
        raise ValueError("the prefix must be b'2a' or b'2b'")
    if not 4 <= rounds <= 31:
        raise ValueError("Invalid rounds")
    return b"$%b$%02d$%b" % (prefix, rounds, _encoded(os.urandom(16)))


def hashpw(password: bytes, salt: bytes) -> bytes:
    if not (isinstance(password, bytes) and isinstance(salt, bytes)):
        raise TypeError("the password and the salt must be bytes: use `.encode()`")
    # Earlier releases ignore the rest.
    if len(password) > PASSWORD_BYTES_MAX and RELEASE >= (5,):
        raise ValueError(f"password cannot be longer than {PASSWORD_BYTES_MAX} bytes")
    found, digest, key = SALT.match(salt), bytearray(23), (password + b"\0")[:PASSWORD_BYTES_MAX]
    if found is not None:
        if library().derive(
            "bcrypt", key, b64decode(found[2].translate(FROM_OWN) + b"=="), digest, int(found[1]), 0, 0
        ):
            return found[0] + _encoded(digest)
    raise ValueError("Invalid salt")


def checkpw(password: bytes, hashed_password: bytes) -> bool:
    return compare_digest(hashpw(password, hashed_password), hashed_password)


def kdf(*_: Any, **__: Any) -> NoReturn:
    raise NotImplementedError("a function has no bcrypt.kdf: use hashlib.scrypt or argon2.low_level.hash_secret_raw")
