#!/usr/bin/env python3
# binary: shipped
"""`keelson container wait` names a control plane that keeps failing. A chroot stands for the container. Needs root."""

import os
import select
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import dev_host  # noqa: E402
import incidents  # noqa: E402
import steps  # noqa: E402
from waiting import DEADLINE, until  # noqa: E402

ROOT = """mkdir "$0"; mount -t tmpfs -o mode=755 root "$0"; cd "$0"
mkdir -p dev etc proc run sys work var/lib/keelson
touch etc/keelson-container keelson
mount --bind "$1" keelson
for name in dev proc sys; do mount --rbind /$name $name; done
exec chroot . /keelson container start --role control --listen 127.0.0.1:6443"""


@incidents.allowed("control (was killed|ended with status)")
def a_control_plane_that_cannot_start_is_named(host: dev_host.Host) -> None:
    root = host.dir / "container"
    with open(host.dir / "log", "w") as log:
        node = subprocess.Popen(["unshare", "--mount", "sh", "-euc", ROOT, root, host.dir / "bin/keelson"], stdout=log, stderr=log)
    try:
        inside = Path(f"/proc/{node.pid}/root")
        until(lambda: "the stored format is now" in (host.dir / "log").read_text() and (inside / "run/keelson-started").exists())
        files = [path for path in (inside / "var/lib/keelson/store").rglob("*") if path.is_file()]
        assert files
        for path in files:
            path.write_bytes(b"damaged" * 1000)
        os.kill(next(pid for pid in host.processes() if Path(f"/proc/{pid}/cmdline").read_text().startswith("keelson: control")), 9)
        until(lambda: "control ended with status" in (host.dir / "log").read_text())
        wait = subprocess.Popen(["chroot", inside, "/keelson", "container", "wait", "--kubeconfig", "/var/lib/keelson/admin.kubeconfig"],
                                stderr=subprocess.PIPE, text=True)
        try:
            assert wait.stderr and select.select([wait.stderr], [], [], DEADLINE)[0], "it says nothing"
            said = wait.stderr.readline()
            print("#", said, end="")
            assert said.startswith("Warning: the process control failed: exit status"), said
        finally:
            wait.terminate()
            wait.communicate()
    finally:
        node.terminate()
        node.wait(DEADLINE)
        print("".join(f"# {line}\n" for line in (host.dir / "log").read_text().splitlines()), end="")


dev_host.enter_namespaces()
sys.exit(steps.run([a_control_plane_that_cannot_start_is_named], dev_host.Host()))
