"""Gets a source package from an index."""

from __future__ import annotations

import hashlib
import html
import io
import re
import shutil
import tarfile
from http.client import HTTPException
from pathlib import Path
from urllib import request
from urllib.parse import unquote, urljoin, urlsplit

from stead.build.distributions import canonical
from stead.build.fault import BuildError
from stead.build.native.origin import Origin

ALGORITHMS = ("md5", "sha1", "sha224", "sha256", "sha384", "sha512")
TIMEOUT_SECONDS = 120


def unpacked(origin: Origin, name: str, version: str, work: Path) -> Path:
    """The folder with its pyproject.toml."""
    folder, partial = work / "source", work / "unpacking"
    if not folder.is_dir():
        if not hasattr(tarfile, "data_filter"):
            raise BuildError("this Python cannot unpack a source package safely: use 3.11.4 or later")
        shutil.rmtree(partial, ignore_errors=True)
        try:
            with tarfile.open(fileobj=io.BytesIO(download(origin, name, version))) as archive:
                archive.extractall(partial, filter="data")
            (top,) = partial.iterdir()
        except (tarfile.TarError, ValueError) as fault:
            raise BuildError(f"its source package cannot be unpacked: {fault}") from None
        top.rename(folder)
    return folder


def download(origin: Origin, name: str, version: str) -> bytes:
    parts, index = urlsplit(origin.index), origin.shown
    passwords = request.HTTPPasswordMgrWithDefaultRealm()
    if parts.username:
        passwords.add_password(None, urljoin(index, "/"), unquote(parts.username), unquote(parts.password or ""))
    opener = request.build_opener(request.HTTPBasicAuthHandler(passwords))
    try:
        with opener.open(f"{index}/{name.replace('_', '-')}/", timeout=TIMEOUT_SECONDS) as page:
            found = re.findall(r"""href=["']([^"']+)""", page.read().decode(errors="replace"))
            links = [urlsplit(urljoin(page.url, html.unescape(link))) for link in found]
        wanted = canonical(f"{name}-{version}.tar.gz")
        link = next((it for it in links if canonical(unquote(it.path).rpartition("/")[2]) == wanted), None)
        if link is None:
            raise BuildError(f"{index} has no source package of it")
        with opener.open(link._replace(fragment="").geturl(), timeout=TIMEOUT_SECONDS) as file:
            content: bytes = file.read()
    except (OSError, HTTPException, ValueError) as fault:
        raise BuildError(f"its source package cannot be downloaded from {index}: {fault}") from None
    algorithm, _, digest = origin.digest.partition(":") if origin.digest else link.fragment.partition("=")
    witness = "uv.lock" if origin.digest else "the index"
    if algorithm not in ALGORITHMS:
        raise BuildError(f"its source package from {index} cannot be checked: {witness} must give its SHA-256")
    if hashlib.new(algorithm, content).hexdigest() != digest.lower():
        raise BuildError(f"its source package from {index} is damaged: it has another digest than {witness} says")
    return content
