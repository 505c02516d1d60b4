"""An appliance whose rescue port the test can reach, for rescue_steps.py and rescue_long.py."""

import os
import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import pages  # noqa: E402
from pc import Disk, Pc, run  # noqa: E402

RESCUE, LOGS = "docs/reference/rescue-port.md", "docs/operate/logs.md"


class Guest(Pc):
    disk: Disk
    shell: pages.Shell
    devices = ""  # QEMU's options, in place of the disk on virtio

    def prepare(self, name: str = "node1", size_mib: int = 4096, config: str = "") -> None:
        self.disk = self.flash(name, size_mib, config)
        self.config = (self.dir / name / "keelson.yaml").read_text()
        self.shell = pages.Shell(str(self.dir / name))
        # The node's certificate has this address too, and the test has a network namespace of its own.
        self.shell.env.update(KUBECONFIG=str(self.kubeconfig()), ADDRESS="127.0.0.1")
        self.shell.run(RESCUE, "1. Extract your credentials")

    def put_unchecked(self, text: str) -> None:
        (self.dir / "unchecked.yaml").write_text(text)
        run("mcopy", "-o", "-i", f"{self.disk.path}@@{self.disk.offset('KEELSON-ESP')}", self.dir / "unchecked.yaml", "::keelson.yaml",
            env={**os.environ, "MTOOLS_SKIP_CHECK": "1"})

    def boot(self, firmware: bool = False, address: str = "10.0.2.15") -> None:
        self.launch(self.devices or self.disk.drive("virtio-blk-pci"), firmware=firmware)
        self.wait(r"Keelson \S+")
        self.monitor(f"hostfwd_add net0 tcp:127.0.0.1:10270-{address}:10270")

    def logs(self, query: str) -> str:
        return str(cluster.retry(lambda: self.api().text(f"/api/v1/nodes/node1/proxy/logs/{query}")))
