"""The files in the local volumes of the packed releases. They follow from a word, so a check needs no copy of them.
The packed data has them as they are here: do not change `entries`."""

import hashlib
import io
import subprocess
import tarfile
from pathlib import Path
from typing import Any

import layers
from api_client import Api
from pods import same
from waiting import DEADLINE, until

MODIFIED = 1_700_000_000


def entries(word: str) -> dict[str, bytes | dict[str, Any]]:
    """As layers.tar takes them. One file spans two blocks."""
    return {"folder": {"type": tarfile.DIRTYPE, "uid": 12, "gid": 34, "mode": 0o2750},
            f"folder/name-of-{word}": f"content-of-{word}\n".encode(),
            "random": hashlib.shake_128(word.encode()).digest(5000),
            "empty": {"uid": 56, "gid": 78, "mode": 0o640, "mtime": MODIFIED},
            "link": {**layers.link(f"link-of-{word}"), "mode": 0o777}}


def describe(archive: bytes) -> dict[str, tuple[object, ...]]:
    found: dict[str, tuple[object, ...]] = {}
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for entry in tar:
            file = tar.extractfile(entry) if entry.isfile() else None
            content = (hashlib.sha256(file.read()).hexdigest(), int(entry.mtime)) if file else entry.linkname
            found[entry.name.removeprefix("./")] = (entry.type, entry.uid, entry.gid, oct(entry.mode), content)
    found.pop(".", None)
    return found


class Volumes:
    """Those of the namespace `default`, through the commands of this program."""

    def __init__(self, binary: str | Path, kubeconfig: str | Path) -> None:
        self.binary, self.kubeconfig, self.api = binary, kubeconfig, Api(kubeconfig)

    def command(self, *words: str, stdin: bytes = b"") -> bytes:
        done = subprocess.run([self.binary, "volume", *words, "--kubeconfig", self.kubeconfig], input=stdin,
                              capture_output=True, timeout=2 * DEADLINE)
        assert done.returncode == 0, f"{words}: {done.stderr.decode()}"
        return done.stdout

    def fill(self, claim: str, word: str, *flags: str) -> None:
        self.command("import", claim, "-", "--yes", *flags, stdin=layers.tar(entries(word)))
        self.check(claim, word)

    def create(self, claim: str, word: str, node: str, *flags: str) -> None:
        self.fill(claim, word, "--size", "8Mi", "--node", node, *flags)

    def delete(self, claim: str) -> None:
        """Returns when the node has set the data aside."""
        volume = self.api.get("pvc", claim)["spec"]["volumeName"]
        self.api.delete("pvc", claim)
        until(lambda: self.api.find("pv", volume), lambda found: not found)

    def check(self, claim: str, word: str) -> None:
        same(describe(self.command("export", claim, "-")), describe(layers.tar(entries(word))))

    def check_deleted(self, claim: str, word: str) -> None:
        same(self.api.find("pvc", claim), None)
        self.command("undelete", claim)
        self.check(claim, word)
