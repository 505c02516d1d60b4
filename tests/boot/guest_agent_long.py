#!/usr/bin/env python3
# timeout: 1800
"""The DaemonSet of docs/install/guest-agent.md with Debian's qemu-ga, used as a hypervisor does."""

import contextlib
import json
import shutil
import socket
import sys
import tempfile
from pathlib import Path
from typing import Any

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import emulation  # noqa: E402
import first_app  # noqa: E402
import minimal_host  # noqa: E402
import pages  # noqa: E402
import steps  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import same  # noqa: E402

IMAGE = "local.test/qemu-ga:1"
PORT = ("-device virtio-serial-pci -chardev socket,id=agent,path=agent,server=on,wait=off "
        "-device virtserialport,chardev=agent,name=org.qemu.guest_agent.0")


def make_image(work: Path) -> None:
    """Needs the network."""
    minimal_host.make_root(work / "root", "amd64", Path(cluster.TOP, "build/deps"), "qemu-guest-agent", "dash")
    for unused in "usr/share", "usr/lib/x86_64-linux-gnu/gconv":
        shutil.rmtree(work / "root" / unused)
    run(Path(cluster.TOP, "image/oci/mkoci"), work / "root", IMAGE, work / "agent.tar")


class Machine(Pc):
    def __init__(self, archive: Path) -> None:
        super().__init__(Path(cluster.BUILD, "test-guest-agent"))
        self.archive, self.disk = archive, self.flash("node1")
        self.agent = socket.socket(socket.AF_UNIX)
        self.agent.settimeout(300)
        self.responses = self.agent.makefile()

    def send(self, command: str, **arguments: str) -> None:
        self.agent.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())

    def query(self, command: str, **arguments: str) -> Any:
        self.send(command, **arguments)
        return json.loads(self.responses.readline())


def the_agent_of_the_guide_responds(m: Machine) -> None:
    m.launch(f"{m.disk.drive('virtio-blk-pci')} {PORT}", append="no_timer_check")
    m.wait_ready()
    run(m.build / "keelson", "image", "load", "--kubeconfig", m.kubeconfig(), m.archive)
    shell = pages.Shell(str(m.dir))
    shell.env.update(KUBECONFIG=str(m.kubeconfig()), IMAGE=IMAGE)
    shell.run("docs/install/guest-agent.md", "Run the QEMU guest agent")
    shell.check_all_run("tests/boot/guest_agent_long.py")
    with contextlib.chdir(m.dir):  # a socket's path is short
        m.agent.connect("agent")
    same(m.query("guest-ping"), {"return": {}})


def it_reports_the_name_and_the_address_of_the_node(m: Machine) -> None:
    same(m.query("guest-get-host-name"), {"return": {"host-name": "node1"}})
    reported = {a["ip-address"] for nic in m.query("guest-network-get-interfaces")["return"] for a in nic.get("ip-addresses", [])}
    own = {a["address"] for a in m.api().get("node", "node1")["status"]["addresses"] if a["type"] == "InternalIP"}
    assert own and own <= reported, (own, reported)


def it_neither_runs_commands_nor_freezes(m: Machine) -> None:
    for response in m.query("guest-exec", path="/bin/sh"), m.query("guest-fsfreeze-freeze"):
        assert "disabled" in response["error"]["desc"], response


def it_reboots_the_node_and_returns(m: Machine) -> None:
    position = len(m.console())
    m.send("guest-shutdown", mode="reboot")
    position += m.wait("Keelson: restarting", after=position).end()
    m.wait_ready(after=position)
    same(m.query("guest-ping"), {"return": {}})


def the_node_runs_a_first_app(m: Machine) -> None:
    ingress = f"127.0.0.1:{cluster.free_port()}"
    m.monitor(f"hostfwd_add net0 tcp:{ingress}-:80")
    first_app.check("docs/install/guest-agent.md", m.kubeconfig(), ingress)


def it_shuts_the_node_down_cleanly(m: Machine) -> None:
    assert m.process
    m.send("guest-shutdown")
    same(m.process.wait(300), 0)
    assert "needs_recovery" not in run("dumpe2fs", "-h", m.disk.state)
    run("e2fsck", "-fn", m.disk.state)


if __name__ == "__main__":
    emulation.use_defaults_of_users()
    with tempfile.TemporaryDirectory() as work:
        make_image(Path(work))
        machine = Machine(Path(work, "agent.tar"))
        try:
            sys.exit(steps.run([the_agent_of_the_guide_responds], machine) or steps.run([
                it_reports_the_name_and_the_address_of_the_node, it_neither_runs_commands_nor_freezes,
                it_reboots_the_node_and_returns, the_node_runs_a_first_app, it_shuts_the_node_down_cleanly], machine))
        finally:
            machine.down()
