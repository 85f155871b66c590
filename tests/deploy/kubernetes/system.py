"""Downloads the virtual machine's programs into a folder. It needs no root, and runs no script of a package."""

import shutil
import subprocess
import tempfile
from pathlib import Path

SOURCE = "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main"
DEBIAN = [
    "busybox-static",
    "containerd",
    "containernetworking-plugins",
    "crun",
    "dash",
    "etcd-server",
    "iptables",
    "kmod",
    "linux-image-cloud-amd64",
    "mount",
    "netbase",
    "openssl",
    "postgresql-17",
    "python3",
]
# These are large, and only required for features that the suite does not use.
UNUSED = ("libllvm", "libz3", "libperl", "perl", "locales", "libc-l10n", "systemd", "udev", "runc")
CONDA = ["kubernetes-server=1.34.3", "kubernetes-client=1.34.3", "kubernetes-helm=3.19.0", "coredns=1.8.4"]


def run(*command: str | Path, cwd: Path | None = None) -> str:
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True, cwd=cwd).stdout


def install(root: Path) -> None:
    """Does nothing if this version of this file has filled the folder before."""
    stamp, recipe = root / "recipe", Path(__file__).read_text()
    if stamp.exists() and stamp.read_text() == recipe:
        return
    print(f"Downloading Debian and Kubernetes into {root}", flush=True)
    shutil.rmtree(root, ignore_errors=True)
    for name in ("bin", "sbin", "lib", "lib64"):
        (root / "usr" / name).mkdir(parents=True)
        (root / name).symlink_to(f"usr/{name}")
    for name in ("dev", "proc", "sys", "run", "tmp", "root", "var/log"):
        (root / name).mkdir(parents=True)
    with tempfile.TemporaryDirectory(dir=root.parent) as scratch:
        unpack_debian(root, Path(scratch))
        conda = Path(scratch, "conda")
        run("micromamba", "create", "--yes", "--prefix", conda, "--override-channels", "--channel=conda-forge", *CONDA)
        for program in (conda / "bin").iterdir():
            shutil.move(program, root / "usr/bin")

    busybox = root / "usr/bin/busybox"
    for name in run(busybox, "--list").split():
        if not any((root / folder / name).exists() for folder in ("bin", "sbin")):
            (root / "bin" / name).symlink_to("busybox")
    for name in ("iptables", "iptables-save", "iptables-restore"):
        (root / "sbin" / name).symlink_to("xtables-nft-multi")
    (root / "var/run").symlink_to("../run")
    # The emulator would need minutes for these two.
    libraries = root / "usr/lib/x86_64-linux-gnu"
    loader: list[str | Path] = [libraries / "ld-linux-x86-64.so.2", "--library-path", libraries]
    (modules,) = (root / "lib/modules").iterdir()
    run(*loader, root / "sbin/depmod", "--basedir", root, modules.name)
    run(*loader, root / "usr/bin/python3", "-I", "-m", "compileall", "-q", *root.glob("usr/lib/python3.*"))
    stamp.write_text(recipe)


def unpack_debian(root: Path, scratch: Path) -> None:
    for name in ("lists/partial", "archives/partial", "none"):
        (scratch / name).mkdir(parents=True)
    (scratch / "status").touch()
    (scratch / "sources.list").write_text(SOURCE)
    folders = {
        "State": "",
        "State::status": "status",
        "Cache": "",
        "Etc::SourceList": "sources.list",
        "Etc::SourceParts": "none",
    }
    # The machine's proxies apply, but not its hooks, which would work on its own packages.
    settings = scratch / "apt.conf"
    settings.write_text("#clear APT::Update;\n#clear DPkg;\n#clear Acquire::IndexTargets::deb::DEP-11;\n")
    apt = ["apt-get", f"-c={settings}", *(f"-oDir::{key}={scratch / name}" for key, name in folders.items())]
    run(*apt, "update", "--error-on=any")
    run(*apt, "install", "--yes", "--download-only", "--no-install-recommends", *DEBIAN)
    for package in scratch.glob("archives/*.deb"):
        if not package.name.startswith(UNUSED):
            run("dpkg-deb", "--extract", package, root)
