#!/usr/bin/env python3
# timeout: 3000
"""`kernel:` in NodeConfigurations, and the manual's pod for QEMU's guest agent. Usage: kernel_settings_long.py [STEP...]"""

import json
import re
import shutil
import socket
import sys
from pathlib import Path

import yaml

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import incidents  # noqa: E402
import minimal_host  # noqa: E402
import pages  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import Disk, Pc, run  # noqa: E402
from pods import Object, same  # noqa: E402
from waiting import retry, until  # noqa: E402

WORK = Path(cluster.BUILD, "test-guest-agent").absolute()
AGENT = ("-device virtio-serial-pci -chardev socket,id=agent,path=agent,server=on,wait=off "
         "-device virtserialport,chardev=agent,name=org.qemu.guest_agent.0")
GOOD = {"sysctls": {"vm.dirty_bytes": 50000000, "net/ipv4/tcp_rmem": "4096 87380 33554432"},
        "modules": ["sg"], "module_options": {"sg": "def_reserved_size=65536"},
        "offloads": {"52:54:00:12:34:56": {"tso": False, "rx-gro-list": True}}}


def make_tools() -> None:
    """Debian's guest agent as an image with only the libraries that it needs, and ethtool. Needs the network."""
    shutil.rmtree(WORK, ignore_errors=True)
    debian, root = WORK / "debian", WORK / "root"
    minimal_host.make_root(debian, "amd64", Path(cluster.TOP, "build/deps"), "qemu-guest-agent", "ethtool")
    loader, files = "/lib64/ld-linux-x86-64.so.2", {"/usr/sbin/qemu-ga", "/usr/sbin/ethtool"}
    for program in list(files):
        files |= set(re.findall(r"/\S+", run("chroot", debian, loader, "--list", program)))
    for name in [*files, "/bin/busybox"]:
        (root / name[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(debian / run("chroot", debian, "busybox", "realpath", name).strip()[1:], root / name[1:])
    (root / "bin/sh").symlink_to("busybox")
    for name in "sbin", "run":
        (root / name).mkdir()
    run(Path(cluster.TOP, "image/mkoci"), root, "local.test/agent:1", WORK / "agent.tar")


class Machine(Pc):
    disk: Disk

    def inside(self, script: str) -> str:
        return str(retry(lambda: pods.inside(self.api, "inspector", script)))

    def values(self) -> list[str]:
        return self.inside("busybox sysctl -n vm.dirty_bytes vm.dirty_ratio net.ipv4.tcp_rmem; "
                           "ethtool -k eth0 | busybox grep -E '^(tcp-segm|rx-gro-list)'").split()

    def change(self, kernel: Object, phase: str, trial_s: int = 300) -> str:
        """Returns the message of the node's final phase."""
        def status() -> Object:
            return dict(self.api.get("nodemachine", "pc")["status"]["configuration"])
        before = retry(status).get("request")
        self.api.patch("nodeconfiguration", "pc", [{"op": "replace", "path": "/spec", "value": {
            "trialSeconds": trial_s, "config": {"kernel": kernel}}}], type="json")
        found = until(status, lambda s: s.get("request") != before and s["phase"] in ("Confirmed", "Reverted", "Refused"), 600)
        assert found["phase"] == phase, found.get("message")
        return str(found.get("message", ""))

    def ask_agent(self, command: str) -> Object:
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(30)
            s.connect(str(self.dir / "agent"))
            s.sendall(json.dumps({"execute": command}).encode() + b"\n")
            return dict(json.loads(s.makefile().readline()))


def boot(m: Machine) -> None:
    m.disk = m.flash("pc")
    m.start(f"{m.disk.drive('virtio-blk-pci')} {AGENT}", append="loglevel=7")
    m.wait_ready()
    run(m.build / "keelson", "image", "load", "--kubeconfig", m.kubeconfig, WORK / "agent.tar")
    m.api.create(pods.pod("inspector", "busybox sleep 10000", nodeName="pc", hostNetwork=True,
                          container={"image": "local.test/agent:1", "securityContext": {"privileged": True}}))
    m.api.create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "pc"},
                  "spec": {"nodeName": "none", "config": {}}})
    pods.wait_ready(m.api, "inspector")


def settings_apply_and_their_removal_restores_the_defaults(m: Machine) -> None:
    defaults = m.values()
    m.change(GOOD, "Confirmed")
    same(m.values(), "50000000 0 4096 87380 33554432 tcp-segmentation-offload: off rx-gro-list: on".split())
    same(m.inside("busybox cat /sys/module/sg/parameters/def_reserved_size"), "65536\n")
    m.change({"modules": ["sg"]}, "Confirmed")
    same(m.values(), defaults)


def what_cannot_be_applied_is_reverted(m: Machine) -> None:
    cases: list[tuple[Object, str]] = [
        ({"sysctls": {"vm.swapiness": 1}}, "/proc/sys/vm/swapiness does not exist"),
        ({"modules": ["zfs"]}, "cannot load zfs"),
        ({"blocked_modules": ["virtio_net"]}, "is the driver of eth0"),
        ({"module_options": {"nf_conntrack": "hashsize=1024"}}, "use the kernel argument nf_conntrack."),
        ({"offloads": {"eth0": {"lro": True}}}, "keeps lro off"),
        ({"offloads": {"eth7": {"tso": False}}}, "no interface eth7")]
    for kernel, text in cases:
        message = m.change(kernel, "Reverted")
        assert text in message, message


def a_sysctl_that_breaks_pods_is_reverted(m: Machine) -> None:
    assert "not confirmed within 20 s" in m.change({"sysctls": {"user.max_net_namespaces": 0}}, "Reverted", 20)


def a_sysctl_that_prevents_its_revert_ends_in_a_restart(m: Machine) -> None:
    position = len(m.console())
    with incidents.allowed(".*"):
        assert "the node restarted" in m.change({"sysctls": {"kernel.threads-max": 20}}, "Reverted", 10)
    m.wait("prevent their own revert", after=position)
    same(m.inside("busybox test -d /sys/module/sg && echo stored"), "stored\n")


def the_guest_agent_reports_addresses(m: Machine) -> None:
    [block] = [b for b in pages.blocks("docs/install/guest-agent.md") if b.language == "yaml"]
    agent = yaml.safe_load(block.text)
    agent["spec"]["template"]["spec"]["containers"][0].update(image="local.test/agent:1", imagePullPolicy="Never")
    m.api.create(agent)
    until(lambda: m.api.get("daemonset", "qemu-guest-agent", namespace="kube-system")["status"], lambda s: s["numberReady"])
    assert "10.0.2.15" in json.dumps(retry(lambda: m.ask_agent("guest-network-get-interfaces")))
    assert "error" in m.ask_agent("guest-fsfreeze-status")


def the_guest_agent_shuts_the_node_down(m: Machine) -> None:
    with socket.socket(socket.AF_UNIX) as s:
        s.connect(str(m.dir / "agent"))
        s.sendall(b'{"execute": "guest-shutdown"}\n')
        assert m.process
        m.process.wait(180)
    assert "needs_recovery" not in run("dumpe2fs", "-h", m.disk.state)


STEPS = [settings_apply_and_their_removal_restores_the_defaults, what_cannot_be_applied_is_reverted,
         a_sysctl_that_breaks_pods_is_reverted, a_sysctl_that_prevents_its_revert_ends_in_a_restart,
         the_guest_agent_reports_addresses, the_guest_agent_shuts_the_node_down]

if __name__ == "__main__":
    make_tools()
    machine = Machine(Path(cluster.BUILD, "test-kernel-settings"))
    try:
        sys.exit(steps.run([boot, *([globals()[name] for name in sys.argv[1:]] or STEPS)], machine))
    finally:
        machine.close()
        shutil.rmtree(WORK)
