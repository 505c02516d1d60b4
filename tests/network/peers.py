"""The image of the checks' pods: busybox, and programs of this machine with their libraries."""

import hashlib
import io
import json
import os
import shutil
import tarfile

from layers import libraries_of
from testbed import IMAGE


def add(tar: tarfile.TarFile, name: str, content: bytes = b"", kind: bytes = tarfile.REGTYPE, link: str = "") -> None:
    entry = tarfile.TarInfo(name)
    entry.size, entry.type, entry.linkname, entry.mode = len(content), kind, link, 0o777
    tar.addfile(entry, io.BytesIO(content))


def layer(programs: set[str]) -> bytes:
    files = {"/bin/busybox": shutil.which("busybox") or "busybox"}
    for name in programs:
        path = files[os.path.join("/usr/bin", name)] = shutil.which(name) or name
        files.update((library, library) for library in libraries_of(path))
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w") as tar:
        add(tar, "tmp", kind=tarfile.DIRTYPE)
        for inside, here in files.items():
            with open(here, "rb") as f:
                add(tar, inside[1:], f.read())
        for applet in ("sh", "sleep", "kill", "cat"):  # its shell finds the others by itself
            add(tar, f"bin/{applet}", kind=tarfile.SYMTYPE, link="busybox")
    return out.getvalue()


def write(path: str, programs: set[str]) -> None:
    """As `docker save` would."""
    files = layer(programs)
    config = {"architecture": "amd64", "os": "linux", "config": {"Env": ["PATH=/usr/bin:/bin"]},
              "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(files).hexdigest()}"]}}
    with tarfile.open(path, "w") as tar:
        add(tar, "layer.tar", files)
        add(tar, "config.json", json.dumps(config).encode())
        add(tar, "manifest.json", json.dumps([{"Config": "config.json", "RepoTags": [IMAGE], "Layers": ["layer.tar"]}]).encode())
