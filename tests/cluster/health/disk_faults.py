"""The cases of docs/operate/findings.md that a Linux host can have. tests/boot/findings_long.py has the others."""

import re
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "docs"))
import pages  # noqa: E402
from control import expect  # noqa: E402
from harmless import configure, own_disk  # noqa: E402
from observed import Case, Observed  # noqa: E402
from waiting import until  # noqa: E402

PAGE = "docs/operate/findings.md"


def cause_ext4_error(mount_point: str) -> None:
    device = subprocess.check_output(["findmnt", "-no", "SOURCE", "--mountpoint", mount_point], text=True).split()[0]
    expect(device.startswith("/dev/loop"), device)
    directory = Path("/sys/fs/ext4", Path(device).name)
    before = (directory / "errors_count").read_text()
    (directory / "trigger_fs_error").write_text("test")
    until((directory / "errors_count").read_text, before.__ne__)


def reboot(h: Observed) -> None:
    h.kill("node1")
    h.start("node1")


def damaged_disk(h: Observed) -> None:
    data, shell = h.host("node1").data, pages.Shell(h.dir)
    shell.env["KUBECONFIG"] = h.kubeconfig("node1")
    Path(data, "lost+found/#12").touch()
    reboot(h)
    line = h.wait_finding(r"Problem: node1: e2fsck has repaired .*\(loop\d+\).* has 1 recovered file")
    shell.script(f"keelson files remove node1 {data}/lost+found --contents --yes")
    cause_ext4_error(data)
    reboot(h)
    h.wait_finding("Problem: node1: the kernel has found errors in the file system of .*e2fsck -f")
    expect(line in h.health()[1], "the repair is forgotten")
    expect("not healthy" in shell.script("keelson health --wait --timeout 0 || true"), "--wait")
    shell.script(re.findall("keelson acknowledge .*", line)[0])
    expect(line not in h.health()[1] and h.health()[0] == 1, h.health()[1])
    shell.run(PAGE, "Acknowledge a finding", 0)
    h.wait_healthy()
    cause_ext4_error(data)
    reboot(h)
    h.wait_finding("Problem: node1: the kernel has found errors")
    shell.run(PAGE, "Acknowledge a finding", 1)
    h.wait_healthy()
    shell.check_all_run("tests/cluster/health/disk_faults.py")


def trial_with_finding(h: Observed) -> None:
    cause_ext4_error(h.host("node1").data)
    h.wait_finding("Problem: node1: the kernel has found errors")
    configure(h, {"pods": {"max_pods": 99}})
    h.wait_finding("Problem: node1: the kernel has found errors")


def foreign_disk(h: Observed) -> None:
    other = f"{h.dir}/other"
    subprocess.run(["sh", "-ec", f"mkdir {other}; mke2fs -qt ext4 {other}.img 8M; mount -o loop {other}.img {other}"], check=True, capture_output=True)
    try:
        cause_ext4_error(other)
        h.observe(70)
    finally:
        subprocess.run(["umount", other], check=True)


DISK_FAULTS = [
    Case("a damaged disk is named until that is acknowledged", damaged_disk, nodes=1, prepare=own_disk, in_sample=True),
    Case("a finding fails no trial", trial_with_finding, nodes=1, prepare=own_disk),
    Case("a damaged disk that the node does not use raises no alarm", foreign_disk, nodes=1, prepare=own_disk),
]
