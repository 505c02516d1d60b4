"""Steps of release_long.py: each file of a release is used as its guide says, in a directory outside the checkout, and
runs a first app."""

import contextlib
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import arm64
import cluster
import first_app
import minimal_host
import pages
import releases
from pc import Pc, run

PAGE = "docs/install/download.md"
PATIENCE_S = 1200
MAC = "52:54:00:00:00:02"
FIRMWARE = {"amd64": "/usr/share/OVMF/OVMF_%s_4M.fd", "arm64": "/usr/share/AAVMF/AAVMF_%s.fd"}
QEMU = {"amd64": f"qemu-system-x86_64 -M q35 -cpu {os.environ['TCG_CPU']}", "arm64": "qemu-system-aarch64 -M virt -cpu cortex-a72"}
# What dpkg and systemd need of Debian's essential packages.
BASE = "dpkg dash coreutils diffutils libc-bin base-files systemd".split()
INSTALL = """echo root:x:0:0::/root:/bin/sh >/etc/passwd; echo root:x:0: >/etc/group; echo 0123456789abcdef0123456789abcdef >/etc/machine-id
/usr/bin/dpkg -i /keelson.deb
cp /keelson.yaml /etc/keelson/
echo 'KEELSON_FLAGS=--listen 0.0.0.0:6443' >/etc/default/keelson
systemctl enable keelson
exec /lib/systemd/systemd
"""


class Download:
    """One architecture's files, and what the steps need from the network."""

    def __init__(self, files: Path, version: str, arch: str, directory: Path) -> None:
        self.files, self.version, self.arch, self.dir = files, version, arch, directory
        self.build, self.deps = (arm64.BUILD, arm64.DEPS) if arch == "arm64" else (releases.BUILD, releases.KERNEL.parent)
        depends = run("dpkg-deb", "-f", self.file(".deb"), "Depends").replace(",", " ").split()
        minimal_host.make_root(directory / "debian", arch, self.deps, *BASE, *depends)
        minimal_host.make_root(directory / "bare", arch, self.deps, "kmod")
        self.app = minimal_host.make_first_app(directory / "app", arch, self.deps)

    def file(self, suffix: str) -> Path:
        return self.files / f"keelson-{self.version}-{self.arch}{suffix}"


class Machine(Pc):
    """A guest, and the terminal of its owner, who has downloaded and verified the release."""

    def __init__(self, download: Download) -> None:
        super().__init__(download.dir / "machine", download.build)
        self.download, self.credentials = download, self.dir / "admin.kubeconfig"
        self.ingress = f"127.0.0.1:{cluster.free_port()}"
        self.shell = pages.Shell(str(self.dir))
        shutil.rmtree(self.shell.dir)
        self.shell.dir = self.dir
        self.shell.env.update(VERSION=download.version, ARCH=download.arch, ENDPOINT=f"127.0.0.1:{self.port}")
        for path in download.files.iterdir():
            if download.arch in path.name or not path.name.startswith("keelson-") or path.name.endswith("-amd64"):
                shutil.copyfile(path, self.dir / path.name)
        self.shell.run(PAGE, "Verify the files")
        if not (program := self.dir / f"keelson-{download.version}-amd64").exists():  # a release for arm64 only
            shutil.copyfile(releases.BUILD / "keelson", program)
        self.shell.run(PAGE, "Get the program")

    def boot(self, disk: Path, *options: str, tap: str = "") -> None:
        arch = self.download.arch
        if "-kernel" not in options:
            shutil.copy(FIRMWARE[arch] % "VARS", self.dir / "vars.fd")
            options += ("-drive", f"if=pflash,format=raw,readonly=on,file={FIRMWARE[arch] % 'CODE'}", "-drive", "if=pflash,format=raw,file=vars.fd")
        network = f"tap,ifname={tap},script=no,downscript=no" if tap else f"user,hostfwd=tcp:127.0.0.1:{self.port}-:6443,hostfwd=tcp:{self.ingress}-:80"
        argv = (f"{QEMU[arch]} -accel tcg -m 1024 -nodefaults -display none -serial file:console.log -device virtio-rng-pci "
                f"-drive id=disk,file={disk},format={'qcow2' if disk.suffix == '.qcow2' else 'raw'},if=none,cache=unsafe "
                f"-device virtio-blk-pci,drive=disk,bootindex=1 -netdev {network},id=net "
                f"-device virtio-net-pci,netdev=net,mac={MAC},romfile=,bootindex={2 if tap else -1}")
        self.process = subprocess.Popen([*argv.split(), *options], cwd=self.dir, stdin=subprocess.DEVNULL)

    def boot_host(self, root: Path, script: str) -> None:
        self.shell.script('keelson config new --name host --endpoint "$ENDPOINT" --out .')
        shutil.copy(self.dir / "keelson.yaml", root)
        kernel = self.download.deps / "kernel-debian"
        disk, initramfs = minimal_host.make_bootable(root, kernel, script)
        console = "ttyS0" if self.download.arch == "amd64" else "ttyAMA0"
        self.boot(disk, "-no-reboot", "-kernel", str(kernel / "vmlinuz"), "-initrd", str(initramfs), "-append",
                  f"console={console} quiet panic=-1 no_timer_check cryptomgr.notests systemd.journald.forward_to_console=1 "
                  "systemd.mask=getty.target systemd.mask=ldconfig.service systemd.firstboot=0 systemd.log_level=warning")

    def wait_node(self) -> None:
        self.wait(r"the runtime is up|boot ms: .*Ready \d", PATIENCE_S)
        cluster.retry(lambda: self.k("wait", "--for=condition=Ready", "node", "--all"), 600, 3)

    def runs_a_first_app(self) -> None:
        self.wait_node()
        first_app.load_image(self.kubeconfig(), self.download.app, self.dir / "keelson")
        first_app.check("docs/install/download.md", self.kubeconfig(), self.ingress, load=False)
        found = (self.k("get", "nodemachines", "-o=jsonpath={.items[0].status.version}"),
                 self.k("get", "nodes", "-o=jsonpath={.items[0].status.nodeInfo.architecture}"))
        assert found == (self.download.version, self.download.arch), found

    def missing_packages(self) -> list[str]:
        return re.findall(r"this host lacks (?:modprobe|a CA bundle|time zones) .*; install ([\w-]+)", self.console())


def image(m: Machine) -> None:
    """the disk image gets GUIDs of its own and boots"""
    m.shell.run(PAGE, "Flash a disk")
    m.shell.script('xz -dc "keelson-$VERSION-$ARCH.img.xz" >released.img')
    own, released = (set(re.findall(r"(?:uuid=|label-id: )([\w-]+)", run("sfdisk", "-d", m.dir / name))) for name in ("keelson.img", "released.img"))
    assert len(own | released) == 6, (own, released)
    os.truncate(m.dir / "keelson.img", 4 << 30)
    m.boot(m.dir / "keelson.img")
    m.runs_a_first_app()


def qcow2(m: Machine) -> None:
    """the qcow2 boots with a NoCloud volume"""
    m.shell.run(PAGE, "Start a virtual machine")
    m.credentials = m.dir / "node1/admin.kubeconfig"
    m.boot(m.dir / "node1.qcow2", *"-device virtio-scsi-pci -drive id=seed,file=seed.iso,media=cdrom,if=none -device scsi-cd,drive=seed".split())
    m.runs_a_first_app()


def iso(m: Machine) -> None:
    """the ISO installs a node"""
    (m.dir / "install.yaml").write_text("install: {disk: {size: '>= 2G'}}\n")
    m.shell.script('cp "keelson-$VERSION-$ARCH.iso" node.iso; keelson config new --image node.iso --endpoint "$ENDPOINT";'
                   "keelson config put --image node.iso install.yaml; truncate -s 4G disk.img")
    m.boot(m.dir / "disk.img", *"-device virtio-scsi-pci -drive id=cd,file=node.iso,media=cdrom,if=none -device scsi-cd,drive=cd,bootindex=2".split())
    m.runs_a_first_app()


def netboot(m: Machine) -> None:
    """the network boot image installs a node by PXE"""
    server, node = "10.92.0.1", "10.92.0.100"
    m.ingress = node
    m.shell.script(f'cp "keelson-$VERSION-$ARCH-netboot.efi" keelson-netboot.efi; keelson config new --name node1 --endpoint {node}:6443 --out .;'
                   """echo "install: {disk: {size: '>= 2G'}}" >>keelson.yaml; truncate -s 4G disk.img""")
    guide = "".join(b.text for b in pages.blocks("docs/install/network-boot.md") if b.heading in ("2. Configure DHCP", "PXE"))
    (m.dir / "dnsmasq.conf").write_text(guide.replace("/srv/netboot", str(m.dir)))
    with contextlib.ExitStack() as stack:
        run(*"ip tuntap add lan mode tap".split())
        stack.callback(run, *"ip link del lan".split())
        run(*f"ip address add {server}/24 dev lan".split())
        run(*"ip link set lan up".split())
        for command in (f"busybox httpd -f -p {server}:80", "dnsmasq --no-daemon --conf-file=dnsmasq.conf --no-resolv --no-hosts --local=/#/ "
                        f"--interface=lan --leasefile-ro --no-ping --quiet-dhcp --dhcp-authoritative --dhcp-host={MAC},id:*,{node}"):
            stack.callback(stack.enter_context(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command.split()], cwd=m.dir)).kill)
        m.boot(m.dir / "disk.img", tap="lan")
        m.wait("Keelson: installed on /dev/vda", PATIENCE_S)
        m.runs_a_first_app()


def upgrade(m: Machine) -> None:
    """the upgrade archive upgrades an older node"""
    shutil.copy(m.build / "keelson.img", m.dir)
    (m.dir / "trust.yaml").write_text(f"releases: {json.dumps({'keys': [(m.dir / 'release-key.pub').read_text()]})}\n")
    m.shell.script('keelson config new --image keelson.img --endpoint "$ENDPOINT"; keelson config put --image keelson.img trust.yaml;'
                   "truncate -s 4G keelson.img; KUBECONFIG=$PWD/admin.kubeconfig")
    m.boot(m.dir / "keelson.img")
    m.wait_node()
    block, = (b for b in pages.commands(PAGE) if b.heading == "Upgrade a cluster")
    m.shell.run_block(block, seconds=PATIENCE_S)
    m.runs_a_first_app()


def package(m: Machine) -> None:
    """the package needs only what it depends on"""
    root = m.download.dir / "debian"
    shutil.copy(m.download.file(".deb"), root / "keelson.deb")
    m.boot_host(root, INSTALL)
    m.runs_a_first_app()
    m.k("create", "cronjob", "yearly", f"--image={first_app.IMAGE}", "--schedule=0 0 1 1 *")
    m.k("patch", "cronjob/yearly", "-p", '{"spec": {"timeZone": "Europe/Berlin"}}')
    assert not m.missing_packages(), m.missing_packages()


def binary(m: Machine) -> None:
    """the static binary runs with modprobe alone, and names what else is missing"""
    root = m.download.dir / "bare"
    shutil.copy(m.download.file(""), root / "keelson")
    m.boot_host(root, "/keelson run --data /var/lib/keelson --config /keelson.yaml --listen 0.0.0.0:6443\nexit\n")
    m.runs_a_first_app()
    assert m.missing_packages() == ["ca-certificates", "tzdata"], m.missing_packages()


STEPS = (image, qcow2, iso, netboot, upgrade, package, binary)
