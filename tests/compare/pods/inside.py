"""What a running container sees, read through /proc. That is exact for any bytes and any mode, and starts no process."""

import base64
import contextlib
import json
import os
import re
import stat
from pathlib import Path
from typing import Iterator

from untidy import ROOT

# Upstream's kubelet notes in its copy of a pod where and when it got it. For the third, see Twin.nudge.
KUBELET_NOTES = "kubernetes.io/config.seen=", "kubernetes.io/config.source=", "nudge="


def text_of(path: Path) -> str:
    return path.read_bytes().decode(errors="backslashreplace")


def find_process(directory: Path) -> Path | None:
    """A process that has the directory at /out."""
    wanted = directory.stat()
    for pid in sorted(filter(str.isdigit, os.listdir("/proc")), key=int, reverse=True):
        with contextlib.suppress(OSError):
            if os.path.samestat(os.stat(f"/proc/{pid}/root/out"), wanted):
                return Path("/proc", pid)
    return None


def content(path: Path) -> str:
    text = text_of(path)
    if not text.startswith("eyJ"):
        return "\n".join(line for line in text.split("\n") if not line.startswith(KUBELET_NOTES))
    claims = json.loads(base64.urlsafe_b64decode(text.split(".")[1] + "=="))
    return f"a token for {claims['aud']} and {claims['exp'] - claims['iat']} seconds"


def files(path: Path, name: str) -> Iterator[tuple[str, str]]:
    """Follows the links into a volume's ..data."""
    name = name.replace("\n", "\\n")
    if path.is_symlink() and ("..data/" not in os.readlink(path) or not path.exists()):
        yield f"file {name}", f"link to {os.readlink(path)}"
        return
    status = path.stat()
    access = f"{stat.S_IMODE(status.st_mode):o} {status.st_uid}:{status.st_gid}"
    if not stat.S_ISDIR(status.st_mode):
        yield f"file {name}", f"regular {access} {content(path)}"
        return
    yield f"file {name}", f"directory {access}"
    for child in os.listdir(path):
        if not re.fullmatch(r"\.\.(data|\d{4}_.*)", child):
            yield from files(path / child, f"{name}/{child}")


def facts(process: Path) -> Iterator[tuple[str, str]]:
    """Raises OSError if the process ends, or a file is replaced meanwhile."""
    root = process / "root"
    yield "arguments", repr(text_of(process / "cmdline").split("\0"))
    yield "directory", os.readlink(process / "cwd")
    for variable in text_of(process / "environ").split("\0")[:-1]:
        name, _, value = variable.partition("=")
        yield f"env {name}", value
    for key, value in re.findall(r"^([UG]id|Groups|CapBnd):(.*)", text_of(process / "status"), re.MULTILINE):
        yield key, " ".join(sorted(set(value.split())))
    for fields in map(str.split, text_of(process / "mountinfo").splitlines()):
        if fields[4].startswith(ROOT):
            yield f"mount {fields[4]}", fields[5][:2]
    yield "/etc/hostname", text_of(root / "etc/hostname")
    yield "/etc/hosts", text_of(root / "etc/hosts")
    for line in text_of(root / "etc/resolv.conf").splitlines():
        word, *values = line.split(" ")
        yield f"resolv.conf {word}", " ".join(sorted(values) if word == "options" else values)  # upstream's order is random
    yield from files(root / ROOT[1:], ROOT)
