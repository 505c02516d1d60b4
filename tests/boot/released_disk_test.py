#!/usr/bin/env python3
# timeout: 900
"""A disk that release a5e3c93 ran on opens whole once its kernel image is replaced. disk-a5e3c93.tar.xz is such a disk
as a power cut left it, without its kernel image: a node without a configured name, a Secret, an image, a running pod
and its PersistentVolume. Its keys open nothing else. To pack another release:

    tests/boot/released_disk_test.py --write ITS-BUILD-DIRECTORY FILE.tar.xz
"""

import hashlib
import json
import re
import sys
import textwrap
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import cluster  # noqa: E402
import layers  # noqa: E402
import pods  # noqa: E402
import steps  # noqa: E402
from pc import MIB, Disk, Pc, run  # noqa: E402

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


def write(build: Path, out: Path) -> None:
    pc = Pc(Path(cluster.BUILD, "pack-release"), build)
    disk = pc.flash("unnamed", 1024)
    config = pc.dir / "unnamed/keelson.yaml"
    config.write_text(re.sub(r"(?m)^(name|endpoint): .*\n", "", config.read_text()))
    run(build / "keelson", "config", "put", "--image", disk.path, config)
    run("gcc", "-O1", "-static", "-nostdlib", "-s", "-xc", "-o", pc.dir / "program", "-", input=PROGRAM)
    layer = layers.tar({"program": (pc.dir / "program").read_bytes()})
    image = {"architecture": "amd64", "os": "linux", "config": {},
             "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]}}
    manifest = [{"Config": "c.json", "RepoTags": ["example.test/starts:1"], "Layers": ["l.tar"]}]
    (pc.dir / "image.tar").write_bytes(layers.tar({"l.tar": layer, "c.json": json.dumps(image).encode(),
                                                   "manifest.json": json.dumps(manifest).encode()}))
    pc.start(disk.drive("virtio-blk-pci"))
    pc.wait_ready()
    run(build / "keelson", "image", "load", "--kubeconfig", pc.kubeconfig, pc.dir / "image.tar")
    pc.kubectl("create", "secret", "generic", "kept", "--from-literal=word=precious")
    for thing in (pods.thing("PersistentVolumeClaim", "kept", spec={"accessModes": ["ReadWriteOnce"],
                                                                    "resources": {"requests": {"storage": "10Mi"}}}),
                  pods.pod("kept", volume={"persistentVolumeClaim": {"claimName": "kept"}}, nodeName=None,
                           container={"image": "example.test/starts:1", "command": ["/program"]})):
        pc.kubectl("create", "-f", "-", text=json.dumps(thing))
    pods.until(lambda: pc.kubectl("logs", "kept"), lambda log: log == "start\n", 200)
    pc.kubectl("create", "configmap", "before", "--from-literal=machineID=" + machine_id(pc))
    pc.unplug()
    kernel = disk.path.read_bytes()[:35 * MIB].index((build / "keelson.efi").read_bytes())
    disk.write(kernel, bytes((build / "keelson.efi").stat().st_size))
    run("tar", "-C", pc.dir, "--sparse", "--owner=0", "--group=0", "-cJf", out.absolute(), disk.copy("disk").path.name)
    pc.close()


def machine_id(pc: Pc) -> str:
    return pc.kubectl("get", "node", "keelson", "-o", "jsonpath={.status.nodeInfo.machineID}")


class Machine(Pc):
    def unpack(self) -> None:
        """The administrator's certificate is made here, so that it is valid today."""
        run("tar", "-C", self.dir, "-xf", Path(__file__).with_name("disk-a5e3c93.tar.xz").absolute())
        self.disk, self.kubeconfig = Disk(self.dir / "disk.img"), self.dir / "kubeconfig"
        run("mcopy", "-o", "-i", f"{self.disk.path}@@1M", self.build / "keelson.efi", "::/EFI/BOOT/BOOTX64.EFI")
        config = run("mtype", "-i", f"{self.disk.path}@@1M", "::keelson.yaml")
        (self.dir / "ca.pem").write_text("".join(map(textwrap.dedent, re.findall(r"(?s) +-----BEGIN.*?-----END.*?\n", config))))
        run("openssl", "req", "-x509", "-CA", "ca.pem", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/O=system:masters/CN=admin", "-addext", "extendedKeyUsage=clientAuth", "-addext",
            "basicConstraints=CA:FALSE", "-keyout", "admin.key", "-out", "admin.pem", cwd=self.dir)
        self.kubeconfig.write_text(json.dumps({
            "current-context": "x", "contexts": [{"name": "x", "context": {"cluster": "x", "user": "x"}}],
            "clusters": [{"name": "x", "cluster": {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": "ca.pem"}}],
            "users": [{"name": "x", "user": {"client-certificate": "admin.pem", "client-key": "admin.key"}}]}))

    def has_everything(self, starts: int) -> None:
        self.wait_ready()
        pods.until(lambda: self.kubectl("logs", "kept"), lambda log: log == "start\n" * starts, 200)
        assert self.kubectl("get", "secret", "kept", "-o", "go-template={{.data.word | base64decode}}") == "precious"
        assert self.kubectl("get", "nodes", "-o", "name") == "node/keelson\n"
        assert self.kubectl("get", "configmap", "before", "-o", "jsonpath={.data.machineID}") == machine_id(self)


def it_opens_whole_and_says_that_the_system_image_is_missing(m: Machine) -> None:
    m.unpack()
    m.start(m.disk.drive("nvme,serial=1"), firmware=True)
    m.has_everything(2)
    m.wait("no system image, so only basic drivers are available")
    m.power_off()
    assert re.search(r"Total journal size: +16M\n", run("dumpe2fs", "-h", m.disk.state))


def with_the_system_image_it_gets_the_second_boot_partition(m: Machine) -> None:
    state = m.disk.partitions()["KEELSON-STATE"]
    m.disk.debugfs("mkdir system")
    m.disk.debugfs(f"write {m.build}/system.img system/{(m.build / 'system.verity').read_text()[:16]}.img")
    m.start(m.disk.drive("virtio-blk-pci"))
    m.has_everything(3)
    now = pods.until(m.disk.partitions, lambda found: "KEELSON-BOOT" in found)
    assert (now["KEELSON-STATE"]["start"], now["KEELSON-STATE"]["size"]) == (state["start"], state["size"])
    assert "no system image" not in m.console() and "checking the state partition" not in m.console()


if __name__ == "__main__":
    if sys.argv[1:2] == ["--write"]:
        write(Path(sys.argv[2]), Path(sys.argv[3]))
        sys.exit()
    machine = Machine(Path(cluster.BUILD, "test-released-disk"))
    try:
        sys.exit(steps.run([it_opens_whole_and_says_that_the_system_image_is_missing,
                            with_the_system_image_it_gets_the_second_boot_partition], machine))
    finally:
        machine.close()
