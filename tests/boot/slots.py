"""A/B upgrades of one guest, driven through spec.release of its NodeMachine. slots_test.py, slots_long.py and
bios_long.py choose among these steps; each can follow any other."""

import functools
import itertools
import json
import os
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import incidents  # noqa: E402
import pages  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Pc, run  # noqa: E402
from pods import same, until  # noqa: E402
from upgrade_guide import UpgradeGuide  # noqa: E402

PAGE = "docs/operate/releases.md"
FINAL = ("Confirmed", "RolledBack", "Refused")
Object = dict[str, Any]


class Node(Pc):
    arch = "amd64"
    has_failed_a_trial = False
    not_counted = "Failed to rename"  # systemd-boot

    def __init__(self, name: str, build: Path = releases.BUILD) -> None:
        super().__init__(Path(cluster.BUILD, name), build)
        self.releases = releases.Releases(self.dir / "releases", self.arch)
        self.versions = (releases.newer(n) for n in itertools.count(1))
        self.requests = itertools.count(1)
        self.registry_port = cluster.free_port()
        self.registry = f"{cluster.HOST}:{self.registry_port}"
        self.disk = self.flash("node1", 1024, self.releases.config() +
                               f'registries:\n  - host: "{self.registry}"\n    plain_http: true\n')
        self.devices, self.bios = "", False

    @functools.cached_property
    def reader(self) -> UpgradeGuide:
        return UpgradeGuide(str(self.dir / "guide"), str(self.kubeconfig().absolute()))

    def power_on(self) -> None:
        """With the firmware's variables erased."""
        self.launch(f"{self.disk.drive('virtio-blk-pci')} {self.devices}", firmware=not self.bios, bios=self.bios)

    def get(self, kind: str) -> Object:
        group = "/api/v1" if kind == "nodes" else "/apis/machine.keelson.dev/v1alpha1"
        return dict(json.loads(self.api().text(f"{group}/{kind}/node1", timeout=30)))

    def status(self) -> Object:
        return dict(self.get("nodemachines")["status"])

    def slots(self) -> dict[str, tuple[str, str]]:
        """Version and state of the "booted" and of the "other" slot."""
        return {"booted" if s.get("booted") else "other": (s.get("version", ""), s["state"]) for s in self.status()["slots"]}

    def send(self, archive: Path) -> None:
        result = releases.upload(self.kubeconfig(), "node1", archive)
        assert result.returncode == 0, result.stderr

    def request(self, version: str, **more: Any) -> None:
        self.spec = {"request": f"r{next(self.requests)}", "version": version, **more}
        self.change()

    def change(self, **more: Any) -> None:
        self.spec.update(more)
        patch = [{"op": "add", "path": "/spec", "value": {"release": self.spec}}]
        self.api().patch("nodemachine", "node1", patch, type="json")

    def reaches(self, phase: str, text: str = "") -> None:
        def outcome() -> Object:
            found = self.status()["release"]
            assert found["request"] == self.spec["request"] and found["phase"] in (phase, *FINAL), found
            return dict(found)
        found = cluster.retry(outcome, 900, pause=1)
        assert found["phase"] == phase and text in found.get("message", ""), found
        print(f"# {found}", flush=True)

    def runs(self, version: str, other: tuple[str, str]) -> None:
        same(self.status()["version"], version)
        until(self.slots, lambda now: now == {"booted": (version, "Good"), "other": other})
        same(self.get("nodes")["metadata"]["uid"], self.uid)
        self.api().get("configmap", "kept")

    def has_no_release_image(self) -> None:
        """A failed trial leaves its probe image, which holds only the shim, to garbage collection or the next trial."""
        def may_stay(image: Object) -> bool:
            is_probe = 0 <= image["sizeBytes"] - (self.build / "shim.elf").stat().st_size < 8192
            return "busybox" in str(image.get("names")) or self.has_failed_a_trial and is_probe
        until(lambda: self.get("nodes")["status"].get("images", []), lambda images: all(map(may_stay, images)))

    def stage(self, fault: str = "", microcode: bool = False) -> tuple[str, str]:
        """Returns the running version and the new one."""
        old, new = self.status()["version"], next(self.versions)
        archive = self.releases.make(new, fault, microcode)
        self.send(archive)
        archive.unlink()
        self.request(new)
        self.reaches("Staged")
        until(self.slots, lambda now: now["other"] == (new, "Staged"))
        return old, new

    def check_disk(self) -> None:
        for name in ("KEELSON-ESP", "KEELSON-BOOT"):
            part = self.disk.partitions()[name]
            run("dd", f"if={self.disk.path}", f"of={self.dir / 'fat'}", "bs=1M", f"skip={part['start'] * 512 // MIB}",
                f"count={part['size'] * 512 // MIB}")
            run("fsck.fat", "-n", self.dir / "fat")

    def boot(self, partitions: int = 3) -> None:
        self.power_on()
        self.wait_ready()
        until(self.slots, lambda now: now == {"booted": (self.status()["version"], "Good"), "other": ("", "Empty")})
        until(self.disk.partitions, lambda found: len(found) == partitions)
        self.uid = self.get("nodes")["metadata"]["uid"]
        self.k("create", "configmap", "kept")
        self.k("cordon", "node1")
        assert "on trial" not in self.console()


def without_a_driver(manifest: Object, _files: Path) -> None:
    """Nothing uses xfs."""
    names = (releases.BUILD / "system.modules").read_text().split()
    manifest["modules"] = " ".join(name for name in names if name not in ("virtio_net", "xfs"))


def refusals(n: Node) -> None:
    """bad releases are refused, touch no slot and do not stay in the image store"""
    before, version = n.slots(), next(n.versions)
    stranger = releases.Releases(n.dir / "stranger").key
    cases: list[tuple[str, Object]] = [
        ("it is not signed", {"signed": False}),
        ("signature matches none", {"key": stranger}),
        ("architecture arm64", {"edit": lambda m, files: m.update(architecture="arm64")}),
        ("kernel image is too large", {"edit": lambda m, files: m["kernel"].update(size=releases.KERNEL_MAX_BYTES + 1)}),
        ("system.img is truncated", {"edit": lambda m, files: os.truncate(files / "system.img", 100)}),
        ("lacks kernel modules that this node uses: virtio_net.", {"edit": without_a_driver}),
    ]
    for text, options in cases:
        n.send(n.releases.make_small(version, **options))
        n.request(version, activate=False)
        n.reaches("Refused", text)
    archive = n.releases.make_small(version)
    n.send(archive)
    os.truncate(archive, 9000)
    assert "failed to load the image archive" in releases.upload(n.kubeconfig(), "node1", archive).stderr
    run(releases.TOP / "image/oci/mkoci", n.dir / "stranger", "localhost/other:1", archive)
    assert "not a Keelson release" in releases.upload(n.kubeconfig(), "node1", archive).stderr
    n.request(version)
    n.reaches("Refused", "not on this node")
    n.has_no_release_image()
    same(n.slots(), before)
    version = next(n.versions)
    n.send(n.releases.make_small(version, edit=without_a_driver))
    n.request(version, allowModuleLoss=True)
    n.reaches("Staged")
    n.request(version)  # from the other slot
    n.reaches("Refused", "lacks kernel modules")


def upgrade(n: Node) -> None:
    """an uploaded release is staged, tried on a cordoned node and confirmed"""
    old, new = n.stage(microcode=n.status()["slots"][1].get("booted", False))  # the ESP gets one of the full size
    n.has_no_release_image()
    position = len(n.console())
    n.change(activate=True)
    n.wait_ready(after=position)
    n.reaches("Confirmed")
    n.wait("this release is on trial", after=position)
    assert n.not_counted not in n.console(), "the boot loader has not counted the boot"
    n.runs(new, other=(old, "Good"))


def rollback(n: Node) -> None:
    """a manual rollback boots the lower version in the other slot"""
    if n.slots()["other"][1] != "Good":
        upgrade(n)
    (new, _), (old, _), position = n.slots()["booted"], n.slots()["other"], len(n.console())
    n.request(old, activate=True)
    n.wait_ready(after=position)
    n.reaches("Confirmed")
    n.runs(old, other=(new, "Good"))


def upgrade_by_the_guide(n: Node) -> None:
    """the manual's Upgrade object installs an uploaded release on a cordoned node"""
    old, new = n.status()["version"], next(n.versions)
    n.send(n.releases.make(new, drivers=False))
    position = len(n.console())
    n.reader.upgrade(new)
    n.wait("this release is on trial", after=position)
    assert n.not_counted not in n.console(), "the boot loader has not counted the boot"
    n.runs(new, other=(old, "Good"))
    n.has_no_release_image()
    assert n.get("nodes")["spec"]["unschedulable"]


def guide(n: Node) -> None:
    """the manual's Upgrade objects install an uploaded release on a cordoned node, and roll it back by hand"""
    upgrade_by_the_guide(n)
    (new, _), (old, _) = n.slots()["booted"], n.slots()["other"]
    n.reader.roll_back(old)
    n.runs(old, other=(new, "Good"))
    assert n.get("nodes")["spec"]["unschedulable"]
    n.reader.check_all_run()


def rolls_back(n: Node, fault: str, reason: str, **more: Any) -> None:
    old, new = n.stage(fault)
    position = len(n.console())
    n.change(activate=True, **more)
    position += n.wait("Keelson: restarting", after=position).end()
    n.wait(f"Keelson {old}\\s|{n.not_counted}", 900, after=position)
    assert n.not_counted not in n.console(), "the boot loader has not counted the boot"
    n.wait_ready(after=position)
    n.reaches("RolledBack", reason)
    n.has_failed_a_trial = True
    n.runs(old, other=(new, "Bad"))


@incidents.allowed("Kernel panic")
def early_panic(n: Node) -> None:
    """a release that panics before PID 1 rolls back"""
    rolls_back(n, "early-panic", "an early kernel panic")


@incidents.allowed("Kernel panic")
def early_hang(n: Node) -> None:
    """a release whose PID 1 hangs before it has armed a watchdog rolls back"""
    rolls_back(n, "early-hang", "an early kernel panic or hang")
    n.wait("Attempted to kill init! exitcode=0x00008e00")


@incidents.allowed("Kernel panic")
def panic(n: Node) -> None:
    """a release that panics later rolls back with the kernel's message"""
    rolls_back(n, "panic", "kernel panic: sysrq triggered crash")


@incidents.allowed("Kernel panic")
def hang(n: Node) -> None:
    """a release that hangs rolls back"""
    rolls_back(n, "hang", "the node hung")


def pod_network(n: Node) -> None:
    """a release whose pods get no interface rolls back at the deadline"""
    rolls_back(n, "pod-network", "a pod does not get its network: Failed", trialSeconds=trial_seconds(n))


def containers(n: Node) -> None:
    """a release on which no container starts rolls back at the deadline"""
    rolls_back(n, "containers", "a container does not start: ", trialSeconds=trial_seconds(n))


def services(n: Node) -> None:
    """a release whose pods reach no Service rolls back at the deadline"""
    rolls_back(n, "services", "a pod cannot connect to the Service", trialSeconds=trial_seconds(n))


def trial_seconds(n: Node) -> int:
    """Time to reach the failing check, by how long this machine takes to boot."""
    return 40 + 3 * int(n.wait(r"boot ms: .*Ready (\d+)")[1]) // 1000


def registry(n: Node) -> None:
    """the manual's commands publish a release, which the node pulls"""
    version, shell = next(n.versions), pages.Shell(str(n.dir))
    settings = n.dir / ".config/containers/registries.conf"
    settings.parent.mkdir(parents=True)
    settings.write_text(f'[[registry]]\nlocation = "127.0.0.1:{n.registry_port}"\ninsecure = true\n')
    (shell.dir / f"build/keelson-{version}.tar").symlink_to(n.releases.make_small(version))
    shell.env.update(VERSION=version, REGISTRY=f"127.0.0.1:{n.registry_port}", KUBECONFIG=str(n.kubeconfig()), HOME=str(n.dir))
    server = subprocess.Popen([Path(cluster.IMAGES, "registry"), n.dir / "registry", str(n.registry_port)],
                              stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        cluster.retry(lambda: socket.create_connection(("127.0.0.1", n.registry_port), 2).close())
        for heading in ("Create a signing key", "Publish a release", "Check a node"):
            shell.run(PAGE, heading)
        shell.run("docs/reference/upgrades.md", "Upload a release")
        n.request(version, image=f"{n.registry}/keelson:missing")
        n.reaches("Refused", "failed to pull image")
        n.request(version, image=f"{n.registry}/keelson:{version}")
        n.reaches("Staged")
        n.request(version)  # from the other slot
        n.reaches("Staged")
    finally:
        server.terminate()
        server.wait()
    n.has_no_release_image()
    shell.check_all_run("tests/boot/slots.py")


def needs_uefi(n: Node) -> None:
    """a legacy BIOS refuses a kernel image that GRUB cannot start"""
    version = next(n.versions)
    n.send(n.releases.make_small(version))
    n.request(version)
    n.reaches("Refused", "this machine boots with a legacy BIOS")


def hardware_watchdog(n: Node) -> None:
    """a hardware watchdog is armed beside the software one, and both are fed or released after the trial"""
    n.devices = "-device i6300esb"
    n.power_on()
    n.wait_ready()
    cluster.retry(n.slots)
    upgrade(n)
    boot_id = n.status()["bootID"]
    time.sleep(70)  # longer than either timeout
    same(n.status()["bootID"], boot_id)
    until(lambda: n.k("get", "pods", "--all-namespaces", "-o", "name"), lambda pods: "probe" not in pods)


def no_second_partition(n: Node) -> None:
    """a disk without KEELSON-BOOT is refused by name"""
    if n.status()["slots"][1].get("booted", False):
        upgrade(n)
    n.stop()
    run("sfdisk", "--part-label", n.disk.path, "3", "other")
    n.power_on()
    n.wait_ready()
    version = next(n.versions)
    cluster.retry(lambda: n.send(n.releases.make_small(version)))
    n.request(version)
    n.reaches("Refused", "no partition KEELSON-BOOT")
    run("sfdisk", "--part-label", n.disk.path, "3", "KEELSON-BOOT")


def clean_disk(n: Node) -> None:
    """fsck.fat finds no error in either slot"""
    n.stop()
    n.check_disk()


def main(name: str, chosen: list[Callable[[Node], None]], bios: bool = False) -> int:
    """Arguments name the steps to run instead."""
    n = Node(name)
    n.bios = bios
    known = globals() | {step.__name__: step for step in chosen}
    try:
        passed = steps.attempt("a flashed node reports its slots", n.boot)
        for step in [*([known[word] for word in sys.argv[1:]] or chosen), clean_disk]:
            passed = passed and steps.attempt(str(step.__doc__), step, n)
        if not passed:
            print("".join(f"# {line}\n" for line in n.console().splitlines()[-2000:] if line[:1].strip() and "\x1b" not in line))
    finally:
        n.down()
    return int(not passed)
