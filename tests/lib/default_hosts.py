"""The nodes of hosts.py as the package starts them: with its keelson.yaml, and without flags."""

import contextlib
import ctypes
import os
from pathlib import Path
from typing import Iterator

import hosts
from api_client import Api
from isolation import CLONE_NEWNET

CONFIG = Path(__file__).resolve().parents[2] / "image/package/keelson.yaml"


def _enter(fd: int) -> None:
    if ctypes.CDLL(None, use_errno=True).setns(fd, CLONE_NEWNET):
        raise OSError(ctypes.get_errno(), "setns")


class DefaultHosts(hosts.Hosts):
    def run(self, name: str, *flags: str, config: str = "") -> None:
        """Boots or reboots a host, without waiting. config: what the owner adds to keelson.yaml."""
        host = self.host(name)
        if host.running:
            self.kill(name)
        os.makedirs(host.dir, exist_ok=True)
        Path(host.config).write_text(CONFIG.read_text() + config)
        host.listen, host.options = "", list(flags)
        self.start(name, wait=False)

    def erase(self, name: str) -> None:
        if self.host(name).running:
            self.kill(name)
            self.wipe(name)

    @contextlib.contextmanager
    def logged_in(self, name: str) -> Iterator[Api]:
        """Moves the test into the host's network, where its admin.kubeconfig works as it is."""
        with open("/proc/thread-self/ns/net") as lan, open(f"/proc/{self.host(name).anchor.pid}/ns/net") as host:
            _enter(host.fileno())
            try:
                with contextlib.closing(Api(Path(self.host(name).data, "admin.kubeconfig"))) as api:
                    yield api
            finally:
                _enter(lan.fileno())
