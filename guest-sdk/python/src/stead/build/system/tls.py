"""Takes the place of `_ssl`, the part of `ssl` in C. The host speaks TLS and checks each certificate, so a context only marks a
socket as one for HTTPS. Revocation lists, other authorities and client certificates are refused. The host chooses the ciphers."""

from __future__ import annotations

import os
import sys
from typing import Any, NoReturn

from stead.build.system import PACKAGES

HOSTS = "the host speaks TLS for a function, and checks certificates against its own authorities"

#: Clients choose their code by it.
OPENSSL_VERSION = "OpenSSL 3.0.0 (its interface only: the host speaks TLS)"
OPENSSL_VERSION_NUMBER = 0x3000_0000
OPENSSL_VERSION_INFO = _OPENSSL_API_VERSION = (3, 0, 0, 0, 0)
_DEFAULT_CIPHERS = "DEFAULT"

HAS_SNI = HAS_ECDH = HAS_ALPN = HAS_TLSv1_2 = HAS_TLSv1_3 = True
HAS_NPN = HAS_SSLv2 = HAS_SSLv3 = HAS_TLSv1 = HAS_TLSv1_1 = HAS_PSK = HAS_PHA = False

PROTOCOL_TLS, PROTOCOL_TLSv1, PROTOCOL_TLSv1_1, PROTOCOL_TLSv1_2 = range(2, 6)
PROTOCOL_TLS_CLIENT, PROTOCOL_TLS_SERVER = 16, 17
PROTO_MINIMUM_SUPPORTED, PROTO_MAXIMUM_SUPPORTED = -2, -1
PROTO_SSLv3, PROTO_TLSv1, PROTO_TLSv1_1, PROTO_TLSv1_2, PROTO_TLSv1_3 = range(0x300, 0x305)
CERT_NONE, CERT_OPTIONAL, CERT_REQUIRED = range(3)
VERIFY_DEFAULT, VERIFY_X509_STRICT, VERIFY_X509_TRUSTED_FIRST, VERIFY_X509_PARTIAL_CHAIN = 0, 1 << 5, 1 << 15, 1 << 19
VERIFY_CRL_CHECK_LEAF, VERIFY_CRL_CHECK_CHAIN = 1 << 2, 3 << 2
HOSTFLAG_NEVER_CHECK_SUBJECT = 1 << 5
OP_NO_SSLv2, OP_LEGACY_SERVER_CONNECT, OP_NO_TICKET, OP_NO_COMPRESSION = 0, 1 << 2, 1 << 14, 1 << 17
OP_NO_SSLv3, OP_NO_TLSv1, OP_NO_TLSv1_2, OP_NO_TLSv1_1, OP_NO_TLSv1_3, OP_NO_RENEGOTIATION = (
    1 << n for n in range(25, 31)
)
OP_ALL = 0x8000_0050
SSL_ERROR_SSL, SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE, SSL_ERROR_WANT_X509_LOOKUP, SSL_ERROR_SYSCALL = range(1, 6)
SSL_ERROR_ZERO_RETURN, SSL_ERROR_WANT_CONNECT, SSL_ERROR_EOF = range(6, 9)
ALERT_DESCRIPTION_HANDSHAKE_FAILURE, ALERT_DESCRIPTION_INTERNAL_ERROR = 40, 80


class SSLError(OSError):
    def __str__(self) -> str:
        return str(self.args[-1]) if self.args else ""


class SSLCertVerificationError(SSLError, ValueError):
    pass


SSLZeroReturnError, SSLWantReadError, SSLWantWriteError, SSLSyscallError, SSLEOFError = (
    type(f"SSL{name}Error", (SSLError,), {}) for name in ("ZeroReturn", "WantRead", "WantWrite", "Syscall", "EOF")
)


def _refused(what: str) -> Any:
    def refuse(*_: Any, **__: Any) -> NoReturn:
        raise SSLError(f"{what}: {HOSTS}; send HTTPS requests with ctx.fetch, urllib, httpx or requests")

    return refuse


class MemoryBIO:
    def __init__(self) -> None:
        self._bytes = bytearray()
        self._has_ended = False

    @property
    def pending(self) -> int:
        return len(self._bytes)

    @property
    def eof(self) -> bool:
        return self._has_ended and not self._bytes

    def read(self, size: int = -1) -> bytes:
        taken = bytes(self._bytes if size < 0 else self._bytes[:size])
        del self._bytes[: len(taken)]
        return taken

    def write(self, data: Any) -> int:
        if self._has_ended:
            raise SSLError("cannot write() after write_eof()")
        self._bytes += data
        return memoryview(data).nbytes

    def write_eof(self) -> None:
        self._has_ended = True


class SSLSession:
    pass


def _setting(name: str, default: int) -> Any:
    """`ssl` reaches it through `super()`, which needs a descriptor."""
    return property(lambda self: vars(self).get(name, default), lambda self, value: vars(self).update({name: value}))


class _SSLContext:
    check_hostname = False
    post_handshake_auth = None
    _host_flags = 0
    protocol = _setting("_protocol", PROTOCOL_TLS)
    options = _setting("_options", OP_ALL)
    verify_mode = _setting("_verify_mode", CERT_NONE)
    _verify_flags = VERIFY_DEFAULT
    minimum_version = _setting("_minimum_version", PROTO_TLSv1_2)
    maximum_version = _setting("_maximum_version", PROTO_MAXIMUM_SUPPORTED)

    def __new__(cls, protocol: int) -> Any:
        context = super().__new__(cls)
        vars(context)["_protocol"] = protocol
        if protocol == PROTOCOL_TLS_CLIENT:
            context.check_hostname, context.verify_mode = True, CERT_REQUIRED
        return context

    @property
    def verify_flags(self) -> int:
        return self._verify_flags

    @verify_flags.setter
    def verify_flags(self, flags: int) -> None:
        if flags & VERIFY_CRL_CHECK_CHAIN:
            _refused("a function cannot check revocation lists")()
        self._verify_flags = flags

    def load_verify_locations(self, cafile: Any = None, capath: Any = None, cadata: Any = None) -> None:
        """Clients bring a list of the public authorities along. Any other would be ignored, so it is refused."""
        if capath or cadata or not os.fsdecode(cafile).startswith(PACKAGES):
            _refused("a function cannot choose certificate authorities")()

    def _left_to_host(self, *_: Any) -> None:
        pass

    set_default_verify_paths = set_ciphers = _set_alpn_protocols = _left_to_host
    load_cert_chain = _refused("a function cannot present a certificate")
    _wrap_socket = _wrap_bio = _refused("a function has no connections of its own")


def txt2obj(text: str, name: bool = False) -> tuple[int, str, str, str]:
    """`ssl.Purpose` needs these two."""
    server = 129, "serverAuth", "TLS Web Server Authentication", "1.3.6.1.5.5.7.3.1"
    client = 130, "clientAuth", "TLS Web Client Authentication", "1.3.6.1.5.5.7.3.2"
    for known in (server, client):
        if text in known:
            return known
    raise ValueError(f"unknown object {text!r}")


def get_default_verify_paths() -> tuple[str, str, str, str]:
    return "SSL_CERT_FILE", "", "SSL_CERT_DIR", ""


nid2obj = RAND_add = RAND_status = _refused("OpenSSL is not available")
RAND_bytes = os.urandom


def _wrap_socket(self: Any, sock: Any, server_side: bool = False, *_: Any, **__: Any) -> Any:
    if server_side or self.minimum_version > PROTO_TLSv1_2:
        _refused("a function can neither serve TLS nor choose its version")()
    sock.is_encrypted = True
    sock.selected_alpn_protocol = sock.version = sock.cipher = sock.do_handshake = lambda: None
    sock.getpeercert = _refused("a function does not see certificates")
    return sock


def adjust(module: Any) -> None:
    module.SSLContext.wrap_socket = _wrap_socket


sys.modules["_ssl"] = sys.modules[__name__]
