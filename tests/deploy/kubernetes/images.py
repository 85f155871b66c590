"""Makes container images from local files, as uncompressed OCI archives."""

import hashlib
import io
import json
import shlex
import tarfile
from pathlib import Path
from typing import Any

# These stand in for the Dockerfile's base image, which has them too.
LIBRARIES = ("libc.so.6", "libm.so.6", "libgcc_s.so.1")


class Image:
    def __init__(self) -> None:
        self.config: dict[str, Any] = {}
        self.content = io.BytesIO()
        self.layer = tarfile.TarFile(fileobj=self.content, mode="w", dereference=True)

    def copy(self, source: Path, target: str, owner: str = "0:0") -> None:
        def owned(entry: tarfile.TarInfo) -> tarfile.TarInfo:
            entry.uid, entry.gid = map(int, owner.split(":"))
            return entry

        for path in source.iterdir() if source.is_dir() else [source]:
            self.layer.add(path, target / path.relative_to(source), filter=owned)

    def save(self, name: str, file: Path) -> None:
        self.layer.close()
        layer = self.content.getvalue()
        layers = {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]}
        config = {"architecture": "amd64", "os": "linux", "config": self.config, "rootfs": layers}
        with tarfile.open(file, "w") as archive:

            def add(path: str, content: bytes) -> None:
                entry = tarfile.TarInfo(path)
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))

            def blob(kind: str, content: bytes) -> dict[str, Any]:
                digest = hashlib.sha256(content).hexdigest()
                add(f"blobs/sha256/{digest}", content)
                kind = f"application/vnd.oci.image.{kind}"
                return {"mediaType": kind, "digest": f"sha256:{digest}", "size": len(content)}

            manifest = {
                "schemaVersion": 2,
                "config": blob("config.v1+json", json.dumps(config).encode()),
                "layers": [blob("layer.v1.tar", layer)],
            }
            named = blob("manifest.v1+json", json.dumps(manifest).encode())
            named["annotations"] = {"io.containerd.image.name": name}
            add("index.json", json.dumps({"schemaVersion": 2, "manifests": [named]}).encode())
            add("oci-layout", b'{"imageLayoutVersion": "1.0.0"}')


def sandbox(system: Path) -> Image:
    """Its process holds the namespaces of a pod."""
    image = Image()
    image.copy(system / "usr/bin/busybox", "/sleep")
    image.config = {"Entrypoint": ["/sleep", "1000000"]}
    return image


def last_stage(dockerfile: Path, system: Path, built: Path) -> Image:
    """Follows the last stage of a Dockerfile. `built` has the files of the stage before."""
    image = Image()
    libraries = system / "usr/lib/x86_64-linux-gnu"
    image.copy(libraries / "ld-linux-x86-64.so.2", "/lib64/ld-linux-x86-64.so.2")
    for name in LIBRARIES:
        image.copy(libraries / name, f"/lib/x86_64-linux-gnu/{name}")
    image.config["Env"] = ["PATH=/usr/local/bin"]
    for line in dockerfile.read_text().replace("\\\n", "").split("\nFROM ")[-1].splitlines()[1:]:
        match shlex.split(line, comments=True):
            case [] | ["LABEL" | "EXPOSE", *_]:
                pass
            case ["COPY", "--from=build", *flags, source, target]:
                image.copy(built / source.lstrip("/"), target, *(flag.removeprefix("--chown=") for flag in flags))
            case ["USER", user]:
                image.config["User"] = user
            case ["WORKDIR", folder]:
                image.config["WorkingDir"] = folder
            case ["ENV", *variables]:
                image.config["Env"] += variables
            case ["VOLUME", *_]:
                image.config["Volumes"] = {folder: {} for folder in json.loads(line.removeprefix("VOLUME"))}
            case ["ENTRYPOINT" | "CMD" as word, *_]:
                image.config[word.title()] = json.loads(line.removeprefix(word))
            case _:
                raise ValueError(f"{__file__} cannot follow this line of {dockerfile}: {line}")
    return image
