#!/usr/bin/env python3
# timeout: 3000
# guests: 2
"""`kernel:` in NodeConfigurations. Usage: kernel_settings_long.py [STEP...]"""

import re
import shutil
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import incidents  # noqa: E402
import minimal_host  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import Disk, Pc, run  # noqa: E402
from pods import Object, same  # noqa: E402
from waiting import retry, until  # noqa: E402

WORK = Path(cluster.BUILD, "test-ethtool").absolute()
GOOD = {"sysctls": {"vm.dirty_bytes": 50000000, "net/ipv4/tcp_rmem": "4096 87380 33554432"},
        "modules": ["sg"], "module_options": {"sg": "def_reserved_size=65536"},
        "offloads": {"52:54:00:12:34:56": {"tso": False, "rx-gro-list": True}}}


def make_tools() -> None:
    """An image of BusyBox, Debian's ethtool and its libraries. Needs the network."""
    shutil.rmtree(WORK, ignore_errors=True)
    debian, root = WORK / "debian", WORK / "root"
    minimal_host.make_root(debian, "amd64", Path(cluster.TOP, "build/deps"), "ethtool")
    loader, files = "/lib64/ld-linux-x86-64.so.2", {"/usr/sbin/ethtool"}
    for program in list(files):
        files |= set(re.findall(r"/\S+", run("chroot", debian, loader, "--list", program)))
    for name in [*files, "/bin/busybox"]:
        (root / name[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(debian / run("chroot", debian, "busybox", "realpath", name).strip()[1:], root / name[1:])
    (root / "bin/sh").symlink_to("busybox")
    run(Path(cluster.TOP, "image/oci/mkoci"), root, "local.test/tools:1", WORK / "tools.tar")


class Machine(Pc):
    disk: Disk

    def start_inspector(self) -> None:
        self.api().create(pods.pod("inspector", "busybox sleep 10000", nodeName="pc", hostNetwork=True,
                                 container={"image": "local.test/tools:1", "securityContext": {"privileged": True}}))
        pods.wait_ready(self.api(), "inspector")

    def inside(self, script: str) -> str:
        return str(retry(lambda: pods.inside(self.api(), "inspector", script)))

    def values(self) -> list[str]:
        return self.inside("busybox sysctl -n vm.dirty_bytes vm.dirty_ratio net.ipv4.tcp_rmem; "
                           "ethtool -k eth0 | busybox grep -E '^(tcp-segm|rx-gro-list)'").split()

    def change(self, kernel: Object, phase: str, trial_s: int = 300) -> str:
        """Returns the message of the node's final phase."""
        def status() -> Object:
            return dict(self.api().get("nodemachine", "pc")["status"]["configuration"])
        before = retry(status).get("request")
        self.api().patch("nodeconfiguration", "pc", [{"op": "replace", "path": "/spec", "value": {
            "trialSeconds": trial_s, "config": {"kernel": kernel}}}], type="json")
        found = until(status, lambda s: s.get("request") != before and s["phase"] in ("Confirmed", "Reverted", "Refused"), 600)
        assert found["phase"] == phase, found.get("message")
        return str(found.get("message", ""))


def boot(m: Machine) -> None:
    m.disk = m.flash("pc")
    m.launch(m.disk.drive("virtio-blk-pci"), append="loglevel=7")
    m.wait_ready()
    run(m.build / "keelson", "image", "load", "--kubeconfig", m.kubeconfig(), WORK / "tools.tar")
    m.api().create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "pc"},
                  "spec": {"nodeName": "none", "config": {}}})
    m.start_inspector()


def settings_apply_and_their_removal_restores_the_defaults(m: Machine) -> None:
    defaults = m.values()
    m.change(GOOD, "Confirmed")
    same(m.values(), "50000000 0 4096 87380 33554432 tcp-segmentation-offload: off rx-gro-list: on".split())
    same(m.inside("busybox cat /sys/module/sg/parameters/def_reserved_size"), "65536\n")
    m.change({"modules": ["sg"]}, "Confirmed")
    same(m.values(), defaults)


def gpu_and_thunderbolt_drivers_load(m: Machine) -> None:
    for name in "amdgpu", "xe", "thunderbolt":  # emulated on a whole core, amdgpu takes half of the step's minute
        m.change({"modules": [name]}, "Confirmed")
    same(m.inside("cd /sys/module; busybox cat amdgpu/initstate xe/initstate thunderbolt/initstate").split(), ["live"] * 3)


def a_sysctl_that_breaks_pods_is_reverted(m: Machine) -> None:
    assert "not confirmed within 20 s" in m.change({"sysctls": {"user.max_net_namespaces": 0}}, "Reverted", 20)


def a_sysctl_that_prevents_its_revert_ends_in_a_restart(m: Machine) -> None:
    position = len(m.console())
    with incidents.allowed(".*"):
        assert "the node restarted" in m.change({"sysctls": {"kernel.threads-max": 20}}, "Reverted", 10)
    m.wait("prevent their own revert", after=position)
    status = until(lambda: m.api().get("pod", "inspector")["status"],
                   lambda s: s.get("reason") == "Terminated" or s["containerStatuses"][0]["restartCount"])
    print("# the pod is", status["phase"])
    if status["phase"] == "Failed":  # the shutdown was able to stop it
        m.api().delete("pod", "inspector")
        m.start_inspector()
    same(m.inside("busybox test -d /sys/module/sg && echo stored"), "stored\n")


STEPS = [settings_apply_and_their_removal_restores_the_defaults, a_sysctl_that_breaks_pods_is_reverted,
         a_sysctl_that_prevents_its_revert_ends_in_a_restart, gpu_and_thunderbolt_drivers_load]

if __name__ == "__main__":
    make_tools()
    machine = Machine(Path(cluster.BUILD, "test-kernel-settings"))
    try:
        sys.exit(steps.run([boot, *([globals()[name] for name in sys.argv[1:]] or STEPS)], machine))
    finally:
        machine.down()
        shutil.rmtree(WORK)
