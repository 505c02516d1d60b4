#!/usr/bin/env python3
# timeout: 5400
"""A node that was installed from release 0.2.0, with its 34 MiB ESP, takes each later release, this build and then
releases of the largest size in both slots. Then systemd-boot misses slot b, and both remedies are tried."""

import re
import subprocess
import sys
from pathlib import Path

import slots

import pages
import releases
import steps
from pc import MIB, run
from pods import same, until
from released_build import RELEASES, release_build

BETWEEN = list(RELEASES)[list(RELEASES).index("0.2.0") + 1:]
XBOOTLDR, LINUX_DATA = "BC13C2FF-59E6-4262-A352-B275FD6F7172", "0FC63DAF-8483-4772-8E79-3D69D8477DE4"


def keelson(n: slots.Node, *words: str | Path, status: int = 0) -> str:
    result = subprocess.run([releases.BUILD / "keelson", *words, "--yes", "--kubeconfig", n.kubeconfig()],
                            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900)
    assert result.returncode == status, result.stdout
    return result.stdout


def install(n: slots.Node, archive: Path, version: str) -> None:
    old = n.status()["version"]
    assert "Warning" not in (output := keelson(n, "upgrade", "start", archive)), output
    n.runs(version, other=(old, "Good"))


def largest(n: slots.Node) -> tuple[Path, str]:
    version = next(n.versions)
    return n.releases.make(version, drivers=False, kernel_bytes=releases.KERNEL_MAX_BYTES), version


def files(n: slots.Node, partition: str) -> str:
    return run("mdir", "-b", "-i", f"{n.disk.path}@@{n.disk.offset(partition)}", "::EFI/Linux")


def archive_of(n: slots.Node, mkrelease: Path, build: Path) -> tuple[Path, str]:
    version = run(build / "initramfs/init", "version").split()[1]
    run(mkrelease, build / "keelson.efi", build / "system", version, n.releases.key, n.dir / f"{version}.tar")
    return n.dir / f"{version}.tar", version


def each_release(n: slots.Node) -> None:
    """0.2.0 is not sent this build, which it reaches through each release in between"""
    n.boot()
    same(n.disk.partitions()["KEELSON-ESP"]["size"] * 512, 34 * MIB)
    archive, version = archive_of(n, releases.TOP / "image/release/mkrelease", releases.BUILD)
    assert re.search("nothing was uploaded.*more than one minor version", keelson(n, "upgrade", "start", archive, status=1))
    for release in BETWEEN:
        between = release_build(release).resolve()
        install(n, *archive_of(n, next(between.parent.glob("image/**/mkrelease")), between))
    install(n, archive, version)


def both_slots(n: slots.Node) -> None:
    """releases of the largest size boot from slot a, where they are split, and from slot b"""
    if n.status()["slots"][0].get("booted"):
        install(n, *largest(n))
    install(n, *largest(n))
    assert "keelson-a.head" in files(n, "KEELSON-ESP") and "slot-a.tail" in files(n, "KEELSON-BOOT")
    install(n, *largest(n))


def damaged_split_image(n: slots.Node) -> None:
    """a split image that the firmware cannot start is rolled back, and replaced by the next release"""
    old, version = n.status()["version"], next(n.versions)
    output = keelson(n, "upgrade", "start", n.releases.make_small(version, kernel_bytes=35 * MIB), status=1)
    assert "rolled back" in output and "slot a: the firmware refuses the kernel image" in n.console(), output
    n.runs(old, other=(version, "Bad"))
    install(n, *largest(n))


def hidden_partition(n: slots.Node) -> None:
    """if systemd-boot misses slot b, the Upgrade and an event say why, and a second one fails without a reboot"""
    run("sfdisk", "--part-type", n.disk.path, "3", LINUX_DATA)
    (running, _), (other, _) = n.slots()["booted"], n.slots()["other"]
    output = keelson(n, "upgrade", "rollback", status=1)
    assert re.search("did not boot the new slot.*KEELSON-BOOT.*Fast Boot.*both slots on the ESP", output), output
    until(lambda: n.k("get", "events", "-A", "--field-selector=reason=ReleaseRolledBack"), lambda text: "Fast Boot" in text)
    boot_id = n.status()["bootID"]
    assert re.search("refused.*Fast Boot", output := keelson(n, "upgrade", "rollback", other, status=1)), output
    same(n.status()["bootID"], boot_id)
    n.runs(running, other=(other, "Bad"))


def visible_again(n: slots.Node) -> None:
    """once systemd-boot finds the partition, the same release boots"""
    (running, _), (other, _) = n.slots()["booted"], n.slots()["other"]
    run("sfdisk", "--part-type", n.disk.path, "3", XBOOTLDR)
    keelson(n, "reboot", "node1")
    keelson(n, "upgrade", "rollback", other)
    n.runs(other, other=(running, "Good"))


def large_esp(n: slots.Node) -> None:
    """an image with ESP_MIB=128 needs no KEELSON-BOOT, and trusts only the key of config new"""
    n.kill()
    run("mcopy", "-i", f"{releases.BUILD}/keelson.img@@1M", "::EFI/BOOT/BOOTX64.EFI", n.dir / "loader.efi")
    run("env", "ESP_MIB=128", releases.TOP / "image/media/mkdisk", n.dir / "loader.efi", releases.BUILD / "keelson.efi",
        releases.BUILD / "system", releases.current(), n.disk.path)
    run(releases.BUILD / "keelson", "config", "new", "--image", n.disk.path, "--name", "node1", "--endpoint", f"127.0.0.1:{n.port}",
        "--out", "owner", cwd=n.dir)
    run("truncate", "-s", "1G", n.disk.path)
    n.credentials = n.dir / "owner/admin.kubeconfig"
    n.boot(partitions=2)
    output = keelson(n, "upgrade", "start", n.releases.make_small(next(n.versions)), status=1)
    assert re.search("nothing was uploaded.*matches none.*NodeConfiguration", output), output
    n.releases.key = n.dir / "owner/release-key.pem"
    install(n, *largest(n))
    assert "_b.efi" in files(n, "KEELSON-ESP") and len(n.disk.partitions()) == 2


def trust(n: slots.Node) -> None:
    """the manual's commands make an installed node trust another key"""
    shell = pages.Shell(str(n.dir))
    shell.env.update(KUBECONFIG=str(n.kubeconfig()))
    for heading in "Create a signing key", "Trust a key":
        shell.run(slots.PAGE, heading)
    until(lambda: n.status()["accepts"]["keys"], lambda keys: (shell.dir / "release-key.pub").read_text() in keys)
    shell.check_all_run("tests/boot/large_release_long.py")


def main() -> int:
    for release in BETWEEN:
        release_build(release)  # while there is a network
    n = slots.Node("large-release", release_build("0.2.0"))
    chosen = [globals()[word] for word in sys.argv[1:]] or [
        each_release, both_slots, damaged_split_image, hidden_partition, visible_again, slots.clean_disk, large_esp, trust]
    try:
        if all(steps.attempt(str(step.__doc__), step, n) for step in chosen):
            return 0
        print("".join(f"# {line}\n" for line in n.console().splitlines()[-200:] if line[:1].strip()))
        return 1
    finally:
        n.down()


if __name__ == "__main__":
    sys.exit(main())
