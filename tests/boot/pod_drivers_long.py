#!/usr/bin/env python3
# timeout: 1800
"""The drivers that load only if `kernel.modules` names them (docs/install/requirements.md)."""

import errno
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import mischief  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from modules_test import explicit_modules  # noqa: E402
from pc import Pc  # noqa: E402
from pods import same  # noqa: E402
from waiting import retry, until  # noqa: E402

SOUND = "-audiodev none,id=silence -device intel-hda -device hda-duplex,audiodev=silence -device qemu-xhci"
CAN_RAW, BLUETOOTH_HCI = "29 1", "31 1"
DEVICES = {"early-uinput": "/dev/uinput", "early-ppp": "/dev/ppp", "early-input": "/dev/input/event0", "early-sound": "/dev/snd/controlC0"}


class Machine(Pc):
    def inside(self, script: str) -> str:
        return str(retry(lambda: pods.inside(self.api(), "inspector", script)))

    def loaded(self) -> set[str]:
        names = self.inside("cut -d' ' -f1 /proc/modules").split()
        return set(names) & (explicit_modules() | {"bluetooth", "can", "snd", "videodev", "ppp_generic"})

    def socket_error(self, kind: str) -> int:
        return int(self.inside(f"/host/state/tools/mischief socket {kind}; echo $?"))

    def enable(self, *modules: str) -> None:
        def status() -> pods.Object:
            return dict(self.api().get("nodemachine", "pc")["status"]["configuration"])
        before = retry(status).get("request")
        self.api().patch("nodeconfiguration", "pc", [{"op": "replace", "path": "/spec", "value": {
            "config": {"kernel": {"modules": modules}}}}], type="json")
        found = until(status, lambda s: s.get("request") != before and s["phase"] in ("Confirmed", "Reverted", "Refused"), 600)
        assert found["phase"] == "Confirmed", found.get("message")


def boot(m: Machine) -> None:
    m.launch(f"{m.flash('pc').drive('virtio-blk-pci')} {SOUND}")
    m.wait_ready()
    m.load_images("busybox")
    m.api().create({"apiVersion": "machine.keelson.dev/v1alpha1", "kind": "NodeConfiguration", "metadata": {"name": "pc"},
                    "spec": {"nodeName": "none", "config": {}}})
    m.api().create(pods.pod("inspector", nodeName="pc", **pods.INSPECTOR))
    pods.wait_ready(m.api(), "inspector")
    subprocess.run(m.kubectl_argv(m.nodes[0], "exec", "-i", "inspector", "--", "sh", "-c", mischief.INSTALL),
                   input=mischief.program(), check=True, timeout=120)


def no_device_loads_them(m: Machine) -> None:
    m.monitor("device_add usb-audio,audiodev=silence")
    until(lambda: m.inside("cat /sys/bus/usb/devices/*/product"), lambda names: "USB Audio" in names)
    m.monitor("device_add usb-kbd")  # once its driver is there, the node has handled the earlier device
    until(lambda: m.inside("ls /sys/module"), lambda names: "usbhid" in names.split())
    same(m.loaded(), set())


def no_socket_or_device_file_loads_them(m: Machine) -> None:
    same([m.socket_error(kind) for kind in (CAN_RAW, BLUETOOTH_HCI)], [errno.EAFNOSUPPORT] * 2)
    m.inside("for n in '10 223' '108 0' '116 33' '81 0'; do mknod /dev/probe c $n; cat /dev/probe; rm /dev/probe; done 2>/dev/null;"
             "! /host/state/tools/mischief slcan && ! ip link add type can && test ! -e /host/dev/uinput")
    same(m.loaded(), set())


def pods_wait_for_their_devices(m: Machine) -> None:
    """A directory in a device's place would keep its driver from creating it."""
    absent = {"camera": "/dev/video0", "npu": "/dev/accel/accel0"}
    for name, path in (DEVICES | absent).items():
        m.api().create(pods.pod(name, "test -c /v && echo device; sleep 3000", {"hostPath": {"path": path}}, nodeName="pc"))
        pods.wait_event(m.api(), name, path)
        m.inside(f"test ! -e /host{path}")
    for name in absent:
        m.api().delete("pod", name)


def a_family_does_not_bring_its_protocols(m: Machine) -> None:
    m.enable("can")
    same(m.socket_error(CAN_RAW), errno.EPROTONOSUPPORT)
    same(m.loaded(), {"can"})


def they_work_once_named(m: Machine) -> None:
    for name in sorted(explicit_modules()):  # emulated, all together would take most of the step's minute
        m.enable(name)
    same(explicit_modules() - m.loaded(), set())
    same([m.socket_error(kind) for kind in (CAN_RAW, BLUETOOTH_HCI)], [0, 0])
    m.inside("/host/state/tools/mischief slcan && cd /host/dev && : <uinput && : <ppp && test -c input/event0")
    until(lambda: m.inside("cd /host/dev/snd; stat -c '%a %g' pcmC?D0p; true"), lambda found: found == "660 29\n" * 2)
    until(lambda: {m.api().logs(name) for name in DEVICES}, lambda logs: logs == {"device\n"}, 300)


if __name__ == "__main__":
    machine = Machine(Path(cluster.BUILD, "test-pod-drivers"))
    try:
        sys.exit(steps.run([boot, no_device_loads_them, no_socket_or_device_file_loads_them, pods_wait_for_their_devices,
                            a_family_does_not_bring_its_protocols, they_work_once_named], machine))
    finally:
        machine.down()
