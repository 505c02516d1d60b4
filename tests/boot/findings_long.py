#!/usr/bin/env python3
# timeout: 1800
"""docs/operate/findings.md on an appliance with UEFI: a worn NVMe disk with a bad sector and a damaged directory, a healthy SATA
disk, a kernel panic, and a power cut."""

import json
import re
import subprocess
import sys
from pathlib import Path

from rescue_guest import Guest, cluster, run

import incidents  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from waiting import until  # noqa: E402

PATIENCE = 300


def keelson(g: Guest, *words: str) -> str:
    return subprocess.run([g.build / "keelson", *words, "--kubeconfig", g.kubeconfig()], cwd=g.dir, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT).stdout


def wait_problem(g: Guest, pattern: str) -> None:
    until(lambda: keelson(g, "health"), lambda text: re.search(f"Problem: node1: .*{pattern}", text), PATIENCE, pause=3)


def damage(g: Guest) -> int:
    """The volume `emptied` loses a directory block. Returns a sector of the volume `worn`."""
    (g.dir / "photo").write_bytes(b"photo" * 20000)
    commands = ["mkdir /volumes"]
    for volume in "emptied", "worn":
        commands += [f"mkdir /volumes/{volume}", f"cd /volumes/{volume}", *(f"write {g.dir}/photo p{i}.jpg" for i in range(3))]
    (g.dir / "commands").write_text("\n".join([*commands, "zap_block -f /volumes/emptied 0", "ssv state 2", ""]))
    run("debugfs", "-w", "-f", g.dir / "commands", g.disk.state)
    return int(g.disk.offset() // 512 + 8 * int(g.disk.debugfs("bmap /volumes/worn/p1.jpg 10").split()[-1]))


def a_worn_disk_and_a_repair_are_named(g: Guest) -> None:
    g.prepare(size_mib=1024)
    (g.dir / "faults").write_text(f'[inject-error]\nevent = "none"\niotype = "read"\nerrno = "5"\nsector = "{damage(g)}"\n')
    (g.dir / "sata.img").write_bytes(bytes(1 << 20))
    g.launch(f"-drive id=ssd,file=blkdebug:faults:{g.disk.path},format=raw,if=none,cache=unsafe -device nvme,drive=ssd,serial=SSD1,smart_critical_warning=1 "
            "-drive id=sata,file=sata.img,format=raw,if=none -device ide-hd,drive=sata,serial=HDD1", firmware=True)
    g.wait(r"boot ms: .*Ready \d+[,\s]", 900)
    wait_problem(g, r"nvme0n1 .*SSD1.* spare blocks")
    wait_problem(g, r"e2fsck has repaired .*nvme0n1p.*Affected volumes: emptied\. /state/lost\+found has 3 recovered files and the log")
    assert "HDD1" not in keelson(g, "health")
    assert keelson(g, "files", "list", "node1", "/state/lost+found").count(" #") == 3
    assert "/volumes/emptied" in keelson(g, "files", "copy", "node1", "/state/lost+found/e2fsck.log", "-")
    g.wait("health +node1: ")


def a_bad_sector_is_named(g: Guest) -> None:
    output = keelson(g, "files", "copy", "node1", "/state/volumes/worn", "worn.tar")
    assert re.findall(r"(?m)^\./(\S+): \d+ bytes", output) == ["p1.jpg"] and "incomplete" in output, output
    wait_problem(g, "SSD1.* has failed to read")


def a_panic_is_named_and_the_reboot_changes_no_other_finding(g: Guest) -> None:
    def findings() -> dict[str, bool]:
        return {f["reason"]: f.get("acknowledged", False) for f in g.api().get("nodemachine", "node1")["status"]["findings"]}
    warning = next(f for f in g.api().get("nodemachine", "node1")["status"]["findings"] if f["reason"] == "DiskWarning")
    assert "Acknowledged" in keelson(g, "acknowledge", "node1", warning["id"])
    g.load_images("busybox")
    g.k("create", "--validate=false", "-f", "-", input=json.dumps(pods.pod("inspector", nodeName=None, **pods.INSPECTOR)))
    position = len(g.console())
    incidents.expect("Kernel panic")
    cluster.retry(lambda: g.k("exec", "inspector", "--", "sh", "-c", "grep -q efi_pstore /proc/modules && sync || exit; "
                                    "(sleep 1; echo c >/host/proc/sysrq-trigger) >/dev/null 2>&1 &"), PATIENCE)
    g.wait(r"boot ms: .*Ready \d+[,\s]", 900, position)
    wait_problem(g, "kernel panic: sysrq triggered crash")
    pods.same(findings(), {"DiskWarning": True, "FileSystemRepaired": False, "IOErrors": False, "KernelPanic": False})
    keelson(g, "acknowledge", "node1")
    until(lambda: keelson(g, "health"), lambda text: "is healthy" in text and "Note: node1: acknowledged: the disk nvme0n1" in text, PATIENCE, pause=3)


def a_power_cut_is_named_and_a_shutdown_is_not(g: Guest) -> None:
    def counts() -> list[int]:
        return [f["count"] for f in g.api().get("nodemachine", "node1")["status"]["findings"] if f["reason"] == "UncleanShutdown"]
    position = len(g.console())
    g.monitor("sendkey ctrl-alt-delete")
    g.wait(r"boot ms: .*Ready \d+[,\s]", 900, position)
    until(lambda: keelson(g, "health"), lambda text: "is healthy" in text, PATIENCE, pause=3)
    assert counts() == []
    position = len(g.console())
    g.monitor("system_reset")
    g.wait(r"boot ms: .*Ready \d+[,\s]", 900, position)
    wait_problem(g, "was not shut down cleanly: it lost power")


if __name__ == "__main__":
    guest = Guest(Path(cluster.BUILD, "test-findings-long"))
    try:
        sys.exit(steps.run([a_worn_disk_and_a_repair_are_named, a_bad_sector_is_named,
                            a_panic_is_named_and_the_reboot_changes_no_other_finding,
                            a_power_cut_is_named_and_a_shutdown_is_not], guest))
    finally:
        guest.down()
