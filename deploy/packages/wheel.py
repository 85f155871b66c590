"""Adds the host's binary and the Python interpreter for components to the wheel of the SDK.

wheel.py WHEEL BINARY PLATFORM FOLDER, with a Python that has the SDK of this repository.
"""

import base64
import hashlib
import sys
import zipfile
from pathlib import Path

from stead.build import interpreter

#: Makes the interpreter, which the wheel brings along.
NOT_NEEDED = b"Requires-Dist: componentize-py"


def record(name: str, data: bytes) -> str:
    digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()
    return f"{name},sha256={digest},{len(data)}\n"


def main(wheel: Path, binary: Path, platform: str, folder: Path) -> None:
    name, version = wheel.name.split("-")[:2]
    info = f"{name}-{version}.dist-info"
    tag = f"py3-none-{platform}"
    files: list[tuple[str, int, bytes]] = []
    with zipfile.ZipFile(wheel) as pure:
        for entry in pure.infolist():
            if entry.filename in (f"{info}/RECORD", f"{info}/WHEEL") or entry.is_dir():
                continue
            data = pure.read(entry)
            if entry.filename == f"{info}/METADATA":
                lines = data.splitlines(keepends=True)
                data = b"".join(line for line in lines if not line.startswith(NOT_NEEDED))
            files.append((entry.filename, 0o644, data))
    made = interpreter.find()
    for file in (made.component, made.library, *made.extensions.values()):
        files.append((f"stead/build/interpreter/{file.name}", 0o644, file.read_bytes()))
    # pip puts what is in `scripts` on the PATH.
    files.append((f"{name}-{version}.data/scripts/stead", 0o755, binary.read_bytes()))
    about = f"Wheel-Version: 1.0\nGenerator: stead\nRoot-Is-Purelib: false\nTag: {tag}\n"
    files.append((f"{info}/WHEEL", 0o644, about.encode()))
    records = "".join(record(path, data) for path, _, data in files) + f"{info}/RECORD,,\n"
    files.append((f"{info}/RECORD", 0o644, records.encode()))
    with zipfile.ZipFile(folder / f"{name}-{version}-{tag}.whl", "w") as out:
        for path, mode, data in files:
            # The same time in every wheel, so that the same files make the same wheel.
            entry = zipfile.ZipInfo(path, (1980, 1, 1, 0, 0, 0))
            entry.external_attr = (0o100000 | mode) << 16
            entry.compress_type = zipfile.ZIP_DEFLATED
            out.writestr(entry, data)


if __name__ == "__main__":
    _, wheel, binary, platform, folder = sys.argv
    main(Path(wheel), Path(binary), platform, Path(folder))
