#!/usr/bin/env python3
# timeout: 900
"""docs/operate/machines.md on one appliance: its status, hotplug, a reboot, a reset with a power cut, and a shutdown.
It starts with rescue_steps.py. Arguments select the steps after the status. machines_long.py resets the nodes of a cluster."""

import os
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "docs"))
import cluster  # noqa: E402
import pages  # noqa: E402
import rescue_steps  # noqa: E402
import steps  # noqa: E402
from control import expect  # noqa: E402
from lan import NtpServer  # noqa: E402
from pc import MIB, run  # noqa: E402
from pods import Object, inside, pod, same, until  # noqa: E402
from rescue_guest import Guest  # noqa: E402

PAGE = "docs/operate/machines.md"
os.environ["TCG_CPU"] += ",xlevel=0x80000008"  # without SVM, QEMU omits the CPUID leaves that hold the model name
pc = Guest(Path(cluster.BUILD, "test-machines"))
pc.prepare("node1", 1024, f"network:\n  ntp: [{cluster.HOST}]\n")
disk = pc.disk
pc.devices = (f"{disk.drive('nvme,serial=BOOT1')} -device virtio-scsi-pci "
              "-smbios type=1,manufacturer=Acme,product=Anvil,serial=A-17")
shell = pages.Shell(str(pc.dir))
shell.env["KUBECONFIG"] = str(pc.kubeconfig())


def status() -> Object:
    return dict(pc.api().get("nodemachine", "node1")["status"])


def disks() -> dict[str, Object]:
    return {d.get("serial"): d for d in status()["disks"]}


def add_immutable_file() -> None:
    """As a privileged pod can leave one."""
    for command in ("mkdir /locked", "write /dev/null /locked/file", "sif /locked/file flags 0x80010"):
        disk.debugfs(command)
    same(subprocess.run(["e2fsck", "-fy", disk.state], capture_output=True).returncode, 1)  # debugfs does not count quota


def describe() -> None:
    """the status describes the machine, its clock and its processes"""
    got = until(status, lambda s: s["clock"]["synchronized"] and s["temperatures"] and s["interfaces"][0]["carrier"], 180)
    hardware = got["hardware"]
    same([hardware[key] for key in ("manufacturer", "product", "serial")], ["Acme", "Anvil", "A-17"])
    same((hardware["cpu"]["threads"], hardware["firmware"]["type"], got["appliance"]), (1, "BIOS", True))
    expect(400 * MIB < hardware["memoryBytes"] < 512 * MIB and "QEMU" in hardware["cpu"]["model"], hardware)
    same([(d["name"], d["serial"], d["sizeBytes"], d["transport"], d["system"]) for d in got["disks"]],
         [("nvme0n1", "BOOT1", 1024 * MIB, "nvme", True)])
    same([(i["mac"], i["driver"]) for i in got["interfaces"]], [("52:54:00:12:34:56", "virtio_net")])
    same((got["clock"]["source"], got["temperatures"][0]["chip"]), (cluster.HOST, "nvme"))
    expect(abs(got["clock"]["offsetMilliseconds"]) < 1000 and 20 < got["temperatures"][0]["celsius"] < 70, got)
    until(lambda: {p["name"]: p["state"] for p in status()["processes"]},
          lambda states: {"control", "journal", "lease", "node", "runtime"} <= set(states) and set(states.values()) == {"Running"})
    table = shell.run(PAGE, "View machines")
    expect(re.search(r"node1 +\S+ +appliance +1 +\d+Mi +Synced +\d+C +0 +<none> +\d+[sm]\S* +Anvil +A-17 ", table), table)


def hotplug() -> None:
    """a disk that is plugged in and out appears and disappears"""
    (pc.dir / "extra.img").write_bytes(bytes(4 * MIB))
    pc.monitor("drive_add 0 id=extra,file=extra.img,format=raw,if=none")
    pc.monitor("device_add scsi-hd,id=hot,drive=extra,serial=HOT1,product=Spare")
    extra = until(disks, lambda found: "HOT1" in found)["HOT1"]
    same((extra["model"], extra["sizeBytes"], extra["transport"], extra.get("system")), ("Spare", 4 * MIB, "scsi", None))
    pc.monitor("device_del hot")
    until(disks, lambda found: "HOT1" not in found)


def start_pod(name: str, script: str, **container: Object) -> None:
    pc.api().create(pod(
        name, script, {"hostPath": {"path": "/data/app", "type": "DirectoryOrCreate"}}, container, nodeName="node1",
        terminationGracePeriodSeconds=30))
    pc.api().wait_condition("pod", name)


def reboot() -> None:
    """a reboot runs the pods' hooks, and happens once"""
    pc.load_images("busybox")
    start_pod("writer", "trap 'echo signal >>/v/log; exit' TERM; touch /v/log; sleep 10000 & wait",
              lifecycle={"preStop": {"exec": {"command": ["sh", "-c", "echo hook >>/v/log"]}}})
    until(lambda: inside(pc.api(), "writer", "ls /v/log"))  # its trap is set
    before, position = status()["bootID"], len(pc.console())
    said = shell.run("docs/reference/node-requests.md", "Reboot, shutdown and reset")
    expect("only control plane node" in said and "(dry run)" in said, said)
    shell.run(PAGE, "Reboot a node")
    expect(status()["bootID"] != before, "the boot ID has not changed")
    same(pc.api().get("pod", "writer")["status"]["reason"], "Terminated")
    start_pod("reader", "trap exit TERM; cat /v/log; sleep 10000 & wait")
    until(lambda: pc.api().logs("reader"), lambda log: log == "hook\nsignal\n")
    until(lambda: pc.k("get", "events"), lambda events: all(r in events for r in ("RebootRequested", "Rebooted", "PowerRequestCompleted")))
    same(pc.console()[position:].count("Keelson: restarting"), 1)


def attributes() -> str:
    return str(disk.partitions()["KEELSON-STATE"].get("attrs", ""))


def reset() -> None:
    """a reset that loses power is finished at the next boot, immutable files included"""
    pc.k("create", "configmap", "old")
    before, position = pc.api().get("node", "node1")["metadata"]["uid"], len(pc.console())
    shell.run(PAGE, "Start over on a single node")
    pc.wait("Keelson: restarting", after=position)
    pc.kill()
    same(attributes(), "GUID:48,49,50")
    pc.launch(pc.devices)
    pc.wait("the reset is complete")
    pc.wait_ready()
    expect(pc.api().get("node", "node1")["metadata"]["uid"] != before, "the Node is the old one")
    left = pc.k("get", "configmaps,pods", "-o", "name")
    expect("old" not in left and "pod/" not in left, left)
    until(lambda: pc.api().get("nodemachine", "node1"), lambda m: m["status"]["bootID"] and "power" not in m["spec"])
    until(attributes, lambda now: now == "GUID:48")


def shutdown() -> None:
    """a shutdown powers the machine off, with a clean disk"""
    shell.run(PAGE, "Shut down a node")
    assert pc.process
    same(pc.process.wait(300), 0)
    run("e2fsck", "-fn", disk.state)
    if not sys.argv[1:]:
        expect("locked" not in disk.debugfs("ls /") and "app" not in disk.debugfs("ls /host/data"), "the reset has left files")
        shell.check_all_run("tests/boot/one_machine_long.py")


if __name__ == "__main__":
    NtpServer("127.0.0.1")
    chosen = [describe, *(step for step in (hotplug, reboot, reset, shutdown) if step.__name__ in sys.argv[1:] or not sys.argv[1:])]
    try:
        add_immutable_file()
        passed = steps.run(rescue_steps.STEPS, pc) == 0
        passed &= all([steps.attempt(str(step.__doc__), step) for step in chosen])
        if not passed:
            print("".join(f"# {line}\n" for line in pc.console().splitlines()[-80:]))
    finally:
        pc.down()
    sys.exit(0 if passed else 1)
