"""Bundles of busybox and an OCI runtime to run them, in mount and network namespaces of the test's own."""

import copy
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile
from typing import Any, Callable

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import booted_root  # noqa: E402
import host_node  # noqa: E402
import steps  # noqa: E402
from waiting import DEADLINE, retry  # noqa: E402

Config = dict[str, Any]
KEELSON = os.path.abspath(os.environ.get("KEELSON", "build/keelson"))
MAPS = [{"containerID": 0, "hostID": 200000, "size": 65536}]


def same(got: object, wanted: object) -> None:
    if got != wanted:
        raise AssertionError(f"line {sys._getframe(1).f_lineno}: {got!r}, not {wanted!r}")


def has(text: str, *parts: str) -> None:
    if not all(part in text for part in parts):
        raise AssertionError(f"{parts} not in {text!r}")


def soon(read: Callable[[], object], wanted: object) -> None:
    retry(lambda: same(read(), wanted))


def shell(script: str) -> str:
    return subprocess.run(["sh", "-ec", script], check=True, stdout=subprocess.PIPE, text=True).stdout


def make_root(root: pathlib.Path) -> None:
    shell(f"mkdir -p {root}; cd {root}; mkdir bin dev etc proc sys tmp; cp /bin/busybox bin;"
          "echo 'root:x:0:0::/root:/bin/sh\nweb:x:1883:1883::/var/empty:/bin/sh' >etc/passwd")
    for name in set(shell("/bin/busybox --list").split()) - {"busybox"}:
        (root / "bin" / name).symlink_to("busybox")


def bind(source: object, destination: str, *options: str) -> Config:
    return {"source": str(source), "destination": destination, "options": ["rbind", *options]}


def tmpfs(destination: str, *options: str) -> Config:
    return {"type": "tmpfs", "source": "tmpfs", "destination": destination, "options": options}


def capabilities(*names: str) -> Config:
    return {kind: ["CAP_" + name for name in names] for kind in ("bounding", "effective", "permitted")}


def merge(config: Config, changes: Config) -> None:
    """Objects are merged, lists appended to, None removes, and all else replaces."""
    for key, value in changes.items():
        if value is None:
            config.pop(key, None)
        elif isinstance(value, dict):
            merge(config.setdefault(key, {}), value)
        else:
            config[key] = config.get(key, []) + value if isinstance(value, list) else value


class Runtime:
    """Ours, by a link named runc. Its directory is the bundle, and the working directory."""

    def __init__(self) -> None:
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="oci-"))
        shell(f"mount -t tmpfs -o mode=755 test {self.dir}; mount --make-shared {self.dir}")
        os.chdir(self.dir)
        shutil.copy(KEELSON, "keelson")
        os.symlink("keelson", "runc")
        self.root = self.dir / "rootfs"
        self.group = pathlib.Path(booted_root.group_root(), self.dir.name)
        self.argv = [f"{self.dir}/runc", "--root", f"{self.dir}/state"]
        make_root(self.root)
        self.ok("spec")
        self.base = json.loads((self.dir / "config.json").read_text())

    def call(self, *words: str, **options: Any) -> tuple[int, str]:
        """Output goes to a file, which a container may keep open."""
        options.setdefault("input", "")
        with tempfile.TemporaryFile("w+") as out:
            code = subprocess.run([*self.argv, *words], stdout=out, stderr=out, text=True, timeout=DEADLINE, **options).returncode
            out.seek(0)
            return code, out.read()

    def ok(self, *words: str, **options: Any) -> str:
        code, said = self.call(*words, **options)
        if code:
            raise AssertionError(f"{words}: status {code}: {said}")
        return said

    def refuses(self, why: str, *words: str, **options: Any) -> None:
        code, said = self.call(*words, **options)
        if not code or why not in said:
            raise AssertionError(f"{words}: status {code}, and no {why!r}: {said}")

    def configure(self, script: str = "exec sleep 1000", name: str = "c", **changes: Any) -> Config:
        config = copy.deepcopy(self.base)
        merge(config, {"process": {"terminal": False, "args": ("sh", "-c", script)}, "linux": {"cgroupsPath": f"/{self.dir.name}/{name}"}})
        merge(config, changes)
        (self.dir / "config.json").write_text(json.dumps(config))
        return dict(config)

    def run(self, script: str, **changes: Any) -> str:
        """What the script says, its words separated by one space."""
        self.configure(script + "; true", "once", **changes)
        return " ".join(self.ok("run", "once").split())

    def begin(self, script: str = "exec sleep 1000", **changes: Any) -> int:
        """The container c; its pid."""
        self.configure(script, **changes)
        self.ok("run", "-d", "c")
        return int(self.state()["pid"])

    def inside(self, script: str, *options: str) -> str:
        return " ".join(self.ok("exec", *options, "c", "sh", "-c", script + "; true").split())

    def state(self) -> Config:
        return dict(json.loads(self.ok("state", "c")))

    def becomes(self, status: str) -> None:
        soon(lambda: self.state()["status"], status)

    def cannot_create(self, why: str, **changes: Any) -> None:
        """And nothing is left."""
        self.configure(name="refused", **changes)
        self.refuses(why, "create", "refused")
        same([(self.dir / "state/refused").exists(), (self.group / "refused").exists()], [False, False])

    def listen(self, name: str) -> socket.socket:
        listener = socket.socket(socket.AF_UNIX)
        listener.settimeout(DEADLINE)
        listener.bind(name)
        listener.listen()
        return listener

    def clear(self) -> None:
        for name in self.ok("list", "-q").split():
            self.ok("delete", "-f", name)

    def close(self) -> None:
        os.chdir("/")
        shell(f"umount -l {self.dir}; rmdir {self.dir}")
        for top in {self.group, *pathlib.Path("/sys/fs/cgroup").glob(f"*/{self.dir.name}")}:  # others use cgroup v1 where it is
            for directory, _, _ in os.walk(top, topdown=False):
                retry(lambda: os.rmdir(directory))


def main(*tests: Callable[[Runtime], None]) -> None:
    host_node.enter_namespace()
    os.environ.pop("NOTIFY_SOCKET", None)  # of a service that runs the tests
    r, failed = Runtime(), 0
    try:
        for test in tests:
            if all(word in test.__name__ for word in sys.argv[1:]):
                failed |= steps.run([test], r)
                r.clear()
    finally:
        r.close()
    sys.exit(failed)
