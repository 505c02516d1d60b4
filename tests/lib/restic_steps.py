"""The steps of core/machine/init/operations/restic.h without a node. It needs `make build/restic_step`, and a mount namespace."""

import contextlib
import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any, Iterator

import cluster
import s3_directory
from steps import Skip

Result = dict[str, Any]
BUILD = Path(cluster.TOP, os.environ.get("BUILD", "build"))
PASSWORD = "a password"


@contextlib.contextmanager
def as_restic(program: Path) -> Iterator[None]:
    installed = next(filter(os.path.exists, ("/usr/local/bin/restic", "/usr/bin/restic")))
    subprocess.run(["mount", "--bind", program, installed], check=True)
    try:
        yield
    finally:
        subprocess.run(["umount", "--lazy", installed], check=True)


@contextlib.contextmanager
def the_appliances_restic(directory: Path) -> Iterator[None]:
    """In place of the host's."""
    packed = sorted(Path(cluster.TOP, "build/deps").glob("firmware-*/restic/usr/bin/restic.zst"), key=os.path.getmtime)
    if not packed:
        raise Skip("`make image` has not fetched restic")
    subprocess.run(["zstd", "-qdf", packed[-1], "-o", directory / "restic"], check=True)
    with as_restic(directory / "restic"):
        yield


def restic_version() -> int:
    return int(subprocess.run(["restic", "version"], capture_output=True, text=True, check=True).stdout.split(".")[1])


class Machine:
    """A data directory, and a target that is a directory or a bucket. Claims are in the namespace `shop`."""

    def __init__(self, parent: Path, bucket: bool = False) -> None:
        self.top = Path(tempfile.mkdtemp(dir=parent))
        self.data, self.runs = self.top / "data", 0
        self.repository = self.top / "target/volumes/repository"
        (self.data / "volumes").mkdir(parents=True)
        self.repository.parent.mkdir(parents=True)
        self.job: Result = {"backup": "daily", "cluster": "own", "node": "node1", "memoryMiB": 512, "namespace": "shop",
                            "secrets": {"directory": "repository", "password": PASSWORD}, "hostPath": str(self.repository.parent)}
        if bucket:
            self.server = s3_directory.Server(self.top / "target")
            self.job["s3"] = {"endpoint": self.server.endpoint, "bucket": "backups", "region": "us-east-1"}
            self.job["secrets"] |= {"AWS_ACCESS_KEY_ID": "test-key-id", "AWS_SECRET_ACCESS_KEY": "test-secret-key"}
            del self.job["hostPath"]

    def volume(self, claim: str) -> Path:
        (path := self.data / "volumes" / claim).mkdir(exist_ok=True)
        return path

    def command(self, action: str, **arguments: Any) -> list[str | Path]:
        return [BUILD / "restic_step", self.data, json.dumps({**self.job, "action": action, **arguments})]

    def start(self, action: str, **arguments: Any) -> "subprocess.Popen[bytes]":
        return subprocess.Popen(self.command(action, **arguments), stdout=subprocess.PIPE)

    def attempt(self, action: str, **arguments: Any) -> Result:
        return result_of(self.start(action, **arguments))

    def step(self, action: str, **arguments: Any) -> Result:
        result = self.attempt(action, **arguments)
        assert "error" not in result, f"{action}: {result}"
        return result

    def next_run(self) -> Result:
        self.runs += 1
        self.job["time"] = f"2030-01-{self.runs:02}T00:00:00Z"
        return {"time": self.job["time"], "attempt": os.urandom(8).hex(), "copiedSeconds": 1_000_000_000 + self.runs}

    def source(self, claim: str) -> Result:
        return {"claim": claim, "volume": claim, "path": str(self.volume(claim))}

    def back_up(self, *claims: str, **arguments: Any) -> None:
        run = self.next_run()
        if not (self.repository / "config").exists():
            self.step("open")
        self.step("commit", **run, snapshots=[self.step("backup", **run, **self.source(claim), **arguments)["snapshot"] for claim in claims])

    def points(self, claim: str) -> list[Result]:
        return list(self.step("list", claim=claim)["points"])

    def restore(self, claim: str, **arguments: Any) -> tuple[Path, str]:
        """The staged files of its newest point, and the warning."""
        snapshot = arguments.pop("snapshot", None) or self.points(claim)[0]["snapshot"]
        result = self.step("restore", **self.source(claim), snapshot=snapshot, **arguments)
        return self.data / "volumes" / f"{claim}+import", result.get("warning", "")

    def restic(self, *words: str | Path) -> str:
        return subprocess.run(["restic", "--no-cache", "--repo", self.repository, *words], check=True, capture_output=True, text=True,
                              env={"PATH": os.environ["PATH"], "RESTIC_PASSWORD": PASSWORD}).stdout

    def files(self, kind: str) -> list[Path]:
        """Of the repository, the largest last."""
        return sorted((path for path in (self.repository / kind).rglob("*") if path.is_file()), key=os.path.getsize)


def result_of(process: "subprocess.Popen[bytes]") -> Result:
    """A process that is stuck in the kernel may keep the pipe open."""
    assert process.stdout
    with process:
        return dict(json.loads(process.stdout.readline()))
