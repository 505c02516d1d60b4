#!/usr/bin/env python3
# timeout: 900
"""Disks that earlier releases ran on open whole with the current one. disk-COMMIT.tar.xz is such a disk as a power cut
left it, with zeros in place of its boot loaders, kernel image and system image. It has a Secret, an image, a running
pod and its PersistentVolume. The node of a5e3c93 has no configured name; later ones have two slots and a NodeConfiguration.
From c50ffa8 on, it ran with a legacy BIOS and comes with the release's scripts that make its GRUB, which no upgrade replaces.
From e0b860d on, it has an encrypted volume, a deleted encrypted one, and a restic repository on a data disk (bulk.img).
This test boots the last release's disk, and released_disk_long.py the others. Their keys open nothing else. To pack another release:

    tests/boot/released_disk_test.py --write ITS-BUILD-DIRECTORY FILE.tar.xz
"""

import base64
import hashlib
import json
import re
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import emulation  # noqa: E402
import encrypted_volumes  # noqa: E402
import kernel_shutdown  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import releases  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402
from released_volumes import Volumes  # noqa: E402

LOADER = "::/EFI/BOOT/BOOTX64.EFI"
MAX_PODS = 77
GRUB_SECTOR = 64
# Adds a line to its volume's file, prints the file, and waits.
PROGRAM = r"""
static long call(long n, long a, long b, long c) {
    __asm__ volatile("syscall" : "+a"(n) : "D"(a), "S"(b), "d"(c) : "rcx", "r11", "memory");
    return n;
}
void _start(void) {
    static char text[4096];
    long fd = call(2, (long)"/v/starts", 02102, 0644);
    call(1, fd, (long)"start\n", 6), call(74, fd, 0, 0), call(8, fd, 0, 0);
    call(1, 1, (long)text, call(0, fd, (long)text, sizeof text));
    for (;;) call(34, 0, 0, 0);
}
"""


def data_disk(pc: Pc) -> str:
    """QEMU's options for it, if the release has one."""
    return Disk(pc.dir / "bulk.img").drive("virtio-blk-pci,serial=BULK") if (pc.dir / "bulk.img").exists() else ""


def write_volumes(pc: Pc) -> None:
    volumes, node = Volumes(pc.build / "keelson", pc.kubeconfig()), encrypted_volumes.Node(pc.api())
    node.wait_disk("bulk", "Ready")
    node.apply(encrypted_volumes.storage_class("encrypted", encrypted="true"),
               encrypted_volumes.storage_class("bulk", encrypted="true", disk="bulk"))
    for claim, word, storage_class in ("secret", "apple", "encrypted"), ("deleted", "cherry", "encrypted"), ("bulk", "damson", "bulk"):
        volumes.create(claim, word, "node1", "--storage-class", storage_class)
    volumes.delete("deleted")
    pods.label(pc.api(), "pvc", "secret", {"backup": "yes"})
    pc.api().create(pods.thing("Backup", "volumes", "machine.keelson.dev/v1alpha1",
                               spec={"plain": True, "volumes": {"disk": "bulk", "selector": {"matchLabels": {"backup": "yes"}}}}))
    pods.until(lambda: pc.api().get("backups.machine.keelson.dev", "volumes")["status"]["volumes"]["claims"],
               lambda claims: [claim["phase"] for claim in claims] == ["Succeeded"])
    volumes.fill("secret", "banana")


def write(build: Path, out: Path) -> None:
    pc = Pc(Path(cluster.BUILD, "pack-release"), build)
    disk = pc.flash("node1", 1024, "storage: {data_disks: {bulk: {disk: {serial: BULK}}}}\n")
    run("truncate", "--size=80M", pc.dir / "bulk.img")
    run("gcc", "-O1", "-static", "-nostdlib", "-s", "-xc", "-o", pc.dir / "program", "-", input=PROGRAM)
    layer = layers.tar({"program": (pc.dir / "program").read_bytes()})
    image = {"architecture": "amd64", "os": "linux", "config": {},
             "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "c.json", "RepoTags": ["example.test/starts:1"], "Layers": ["l.tar"]}]
    (pc.dir / "image.tar").write_bytes(layers.tar({"l.tar": layer, "c.json": json.dumps(image).encode(),
                                                   "manifest.json": json.dumps(manifest).encode()}))
    pc.launch(f"{disk.drive('virtio-blk-pci')} {data_disk(pc)}", bios=True, memory_mib=1024)
    pc.wait_ready()
    pods.until(disk.partitions, lambda found: "KEELSON-BOOT" in found)
    pc.api().create(pods.thing("NodeConfiguration", "kept", "machine.keelson.dev/v1alpha1", spec={"config": {"pods": {"max_pods": MAX_PODS}}}))
    pc.api().wait_condition("nodeconfiguration", "kept", "Applied")
    run(build / "keelson", "image", "load", "--kubeconfig", pc.kubeconfig(), pc.dir / "image.tar")
    pc.k("create", "secret", "generic", "kept", "--from-literal=word=precious")
    for thing in (pods.thing("PersistentVolumeClaim", "kept", spec={"accessModes": ["ReadWriteOnce"],
                                                                    "resources": {"requests": {"storage": "10Mi"}}}),
                  pods.pod("kept", volume={"persistentVolumeClaim": {"claimName": "kept"}}, nodeName=None,
                           container={"image": "example.test/starts:1", "command": ["/program"]})):
        pc.api().create(thing)
    pods.until(lambda: pc.api().logs("kept"), lambda log: log == "start\n", 200)
    write_volumes(pc)
    pc.api().create(pods.thing("ConfigMap", "before", data=identity(pc)))
    pc.kill()
    run("mcopy", "-i", f"{disk.path}@@1M", LOADER, pc.dir / "loader.efi")
    with disk.path.open("rb") as f:
        esp = f.read(disk.offset())
    for program in (build / "keelson.efi").read_bytes(), (pc.dir / "loader.efi").read_bytes():
        disk.write(esp.index(program), bytes(len(program)))
    start = disk.offset()
    inode = run("debugfs", "-c", "-R", f"stat {system_image(build)}", disk.state)
    for first, last in re.findall(r"\([\d-]+\):(\d+)(?:-(\d+))?", inode):  # its extents, without the blocks of their tree
        disk.write(start + int(first) * 4096, bytes((int(last or first) - int(first) + 1) * 4096))
    pack_without_grub(disk.copy("disk"), build, out)
    pc.down()


def bios_scripts(tree: Path) -> Path:
    """Their folder, which differs between releases."""
    [mkbios] = tree.glob("image/**/mkbios")
    return mkbios.parent.relative_to(tree)


def pack_without_grub(disk: Disk, build: Path, out: Path) -> None:
    disk.write(0, bytes(440))
    disk.write(GRUB_SECTOR * 512, bytes(MIB - GRUB_SECTOR * 512))
    with disk.path.open("rb") as f:
        esp = f.read(disk.offset())
    for name in "grub.img", "cdboot.img":
        program = subprocess.check_output(["mtype", "-i", f"{disk.path}@@1M", f"::/loader/bios/{name}"])
        disk.write(esp.index(program), bytes(len(program)))
    tree = build.absolute().parent
    run("tar", "--sparse", "--owner=0", "--group=0", "-cJf", out.absolute(), "-C", disk.path.parent, disk.path.name, "bulk.img",
        "-C", tree, *(bios_scripts(tree) / name for name in ("mkbios", "bios.sh", "grub.cfg")))


def system_image(build: Path) -> str:
    return f"system/{(build / 'system.verity').read_text()[:16]}.img"


def identity(pc: Pc) -> dict[str, str]:
    [node] = pc.api().list("nodes")
    return {"name": node["metadata"]["name"], "machineID": node["status"]["nodeInfo"]["machineID"]}


class Machine(Pc):
    def unpack(self, release: str = "a5e3c93") -> None:
        """The administrator's certificate is made here, so that it is valid today."""
        self.kill()
        run("rm", "-rf", "bulk.img", "image", cwd=self.dir)
        run("tar", "-C", self.dir, "-xf", Path(__file__).with_name(f"disk-{release}.tar.xz").absolute())
        self.disk, self.credentials = Disk(self.dir / "disk.img"), self.dir / "kubeconfig"
        config = run("mtype", "-i", f"{self.disk.path}@@1M", "::keelson.yaml")
        blocks = re.findall(r"(?s)-----BEGIN.*?-----END [A-Z ]+-----", re.sub(r"\\n|\n +", "\n", config))
        (self.dir / "ca.pem").write_text("".join(f"{block}\n" for block in blocks))
        run("openssl", "req", "-x509", "-CA", "ca.pem", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/O=system:masters/CN=admin", "-addext", "extendedKeyUsage=clientAuth", "-addext",
            "basicConstraints=CA:FALSE", "-keyout", "admin.key", "-out", "admin.pem", cwd=self.dir)
        run("openssl", "x509", "-in", "ca.pem", "-out", "ca.crt", cwd=self.dir)
        ca, certificate, key = (base64.b64encode((self.dir / name).read_bytes()).decode() for name in ("ca.crt", "admin.pem", "admin.key"))
        self.kubeconfig().write_text(json.dumps({
            "current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
            "clusters": [{"name": "x", "cluster": {"server": f"https://127.0.0.1:{self.port}", "certificate-authority-data": ca}}],
            "users": [{"name": "x", "user": {"client-certificate-data": certificate, "client-key-data": key}}]}))

    def has_everything(self, starts: int) -> None:
        self.wait_ready()
        pods.until(lambda: self.api().logs("kept"), lambda log: log == "start\n" * starts, 200)
        pods.same(base64.b64decode(self.api().get("secret", "kept")["data"]["word"]), b"precious")
        pods.same(identity(self), {"name": "keelson", **self.api().get("configmap", "before")["data"]})


def add_system_image(m: Machine) -> None:
    """In a copy of the partition, because e2fsck cannot replay a journal at an offset."""
    def repair() -> None:
        result = subprocess.run(["e2fsck", "-fy", state], capture_output=True)
        assert result.returncode in (0, 1), result
    state, name = m.dir / "state", system_image(m.build)
    start, size = (m.disk.partitions()["KEELSON-STATE"][key] * 512 // MIB for key in ("start", "size"))
    run("dd", f"if={m.disk.path}", f"of={state}", "bs=1M", "conv=sparse", f"skip={start}", f"count={size}")
    repair()  # debugfs neither replays the journal nor counts quota
    run("debugfs", "-w", "-f", "-", state, input=f"rm {name}\nwrite {m.build}/system.img {name}\n")  # both releases may have the same one
    repair()
    run("fallocate", "--punch-hole", f"--offset={start}M", f"--length={size}M", m.disk.path)
    run("dd", f"if={state}", f"of={m.disk.path}", "bs=1M", "conv=sparse,notrunc", f"seek={start}")


def confirm_in_the_second_slot(m: Machine, release: str, bios: bool) -> None:
    m.unpack(release)
    layout, version, second = m.disk.partitions(), releases.current(), f"{m.disk.path}@@{m.disk.offset('KEELSON-BOOT')}"
    run("mcopy", "-i", f"{m.build}/keelson.img@@1M", LOADER, m.dir / "loader.efi")
    run("mcopy", "-o", "-i", f"{m.disk.path}@@1M", m.dir / "loader.efi", LOADER)
    run("mmd", "-i", second, "::/EFI", "::/EFI/Linux")
    run("mcopy", "-i", second, m.build / "keelson.efi", f"::/EFI/Linux/keelson-2-{version}+1.efi")
    if bios:
        run(m.dir / bios_scripts(m.dir) / "mkbios", next(emulation.DEPS.glob("firmware-*/grub")), m.dir / "bios")
        run("sh", "-ec", f". {bios_scripts(m.dir)}/bios.sh; bios_install bios/grub.img disk.img {GRUB_SECTOR}", cwd=m.dir)
    add_system_image(m)
    m.launch(f"{m.disk.drive('virtio-blk-pci')} {data_disk(m)} {kernel_shutdown.thermal_zone(m)}", firmware=not bios, bios=bios)
    m.has_everything(2)
    name = identity(m)["name"]
    old, new = pods.until(lambda: m.api().get("nodemachine", name)["status"]["slots"], lambda slots: slots[1]["state"] == "Good")
    assert release in old["version"] and old["state"] == "Good" and new["version"] == version and new["booted"], (old, new)
    pods.same(m.api().get("node", name)["status"]["capacity"]["pods"], str(MAX_PODS))
    m.api().wait_condition("nodeconfiguration", "kept", "Applied")
    pods.same(m.disk.partitions(), layout)
    assert "this release is on trial" in m.console() and not re.search("no system image|checking the state partition", m.console())


def a_released_bios_boot_loader_starts_this_release_on_trial(m: Machine) -> None:
    confirm_in_the_second_slot(m, "e0b860d", bios=True)


def its_encrypted_volumes_have_their_files(m: Machine) -> None:
    """The pod comes first: it waits until the node has opened the key of the data disk."""
    m.load_images("busybox")
    node = encrypted_volumes.Node(m.api())
    node.use("bulk")
    pods.same(node.run("bulk", "cat /v/folder/name-of-damson"), "content-of-damson\n")
    m.api().delete("pod", "bulk")
    pods.until(lambda: m.api().find("pod", "bulk"), lambda found: not found)
    volumes = Volumes(m.build / "keelson", m.kubeconfig())
    volumes.check("secret", "banana")
    volumes.check("bulk", "damson")
    volumes.check_deleted("deleted", "cherry")


def overheating_stops_the_pods_of_the_upgraded_node(m: Machine) -> None:
    kernel_shutdown.start_witness(m, "database")
    kernel_shutdown.overheat(m)
    m.wait("database has ended")
    assert "needs_recovery" not in run("dumpe2fs", "-h", m.disk.state)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write(Path(sys.argv[2]), Path(sys.argv[3]))
        sys.exit()
    machine = Machine(Path(cluster.BUILD, "test-released-disk"))
    try:
        sys.exit(steps.run([a_released_bios_boot_loader_starts_this_release_on_trial,
                            its_encrypted_volumes_have_their_files,
                            overheating_stops_the_pods_of_the_upgraded_node], machine))
    finally:
        machine.down()
