"""A machine whose firmware keeps its variables, and whose serial console takes keys."""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any, Callable

sys.path[:0] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "docs")]
import cluster  # noqa: E402
import steps  # noqa: E402
from pc import Pc, run  # noqa: E402
from pods import pod  # noqa: E402

SLOW = 900  # seconds


def make_media(directory: Path, kind: str) -> Path:
    """The ISO or the network boot image of the build's disk image."""
    disk, installer = Path(cluster.BUILD, "keelson.img"), directory / f"keelson-{kind}.efi"
    for stale in installer, directory / "keelson.iso":  # links into the build
        stale.unlink(missing_ok=True)
    run(Path(cluster.TOP, "image/media/mkinstaller"), kind, disk, installer)
    if kind == "netboot":
        return installer
    run(Path(cluster.TOP, "image/media/mkiso"), disk, installer, directory / "keelson.iso")
    return directory / "keelson.iso"


class UefiMachine(Pc):
    supports_secure_boot = False

    def switch_on(self, devices: str, bios: bool = False) -> None:
        """bios: on QEMU's default board, with its legacy BIOS in place of UEFI."""
        self.kill()
        code, machine = "OVMF_CODE_4M.fd", "q35"
        if self.supports_secure_boot:
            code, machine = "OVMF_CODE_4M.secboot.fd", "q35,smm=on -global driver=cfi.pflash01,property=secure,value=on"
        if not (self.dir / "vars.fd").exists():
            self.reset_firmware()
        board = "pc" if bios else (f"{machine} -drive if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/{code} "
                                   "-drive if=pflash,format=raw,file=vars.fd")
        if "-netdev" not in devices:
            devices += (f" -netdev user,id=net0,hostfwd=tcp:127.0.0.1:{self.port}-:6443"
                        " -device virtio-net-pci,netdev=net0,romfile=")
        (self.dir / "console.log").unlink(missing_ok=True)
        with (self.dir / "console.log").open("wb") as console:
            self.process = subprocess.Popen(
                f"setpriv --pdeathsig KILL qemu-system-x86_64 -accel {os.environ.get('ACCEL', 'tcg')} "
                f"-cpu {os.environ['TCG_CPU']} -M {board} -m 1024 -nodefaults -display none "
                f"-qmp unix:qmp,server=on,wait=off -serial stdio -device virtio-rng-pci {devices}".split(),
                cwd=self.dir, stdin=subprocess.PIPE, stdout=console, bufsize=0)

    def reset_firmware(self) -> None:
        """No boot entries and no keys."""
        self.kill()
        shutil.copy("/usr/share/OVMF/OVMF_VARS_4M.fd", self.dir / "vars.fd")

    def press(self, keys: str) -> None:
        assert self.process and self.process.stdin
        self.process.stdin.write(keys.encode())

    def run_deployment(self, node: str, script: str = "echo running") -> str:
        """Returns the output of its pod."""
        template = pod("web", f"{script}; exec sleep 9999", nodeName="", nodeSelector={"kubernetes.io/hostname": node},
                       container={"securityContext": {"privileged": True}})
        self.load_images("busybox")
        self.k("create", "-f", "-", input=json.dumps({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
            "spec": {"selector": {"matchLabels": {"app": "web"}},
                     "template": {key: template[key] for key in ("metadata", "spec")}}}))
        self.k("rollout", "status", "deployment/web", "--timeout=280s")

        def output() -> str:
            text = self.k("logs", "deployment/web")
            assert text, "the pod has written nothing"
            return text
        return str(cluster.retry(output))

    def run_steps(self, all_steps: list[Callable[[Any], None]]) -> int:
        """Up to the first failure. Arguments name the steps to run."""
        chosen = [{step.__name__: step for step in all_steps}[word] for word in sys.argv[1:]] or all_steps
        try:
            if all(steps.attempt(str(step.__doc__), step, self) for step in chosen):
                return 0
            print("".join(f"# {line}\n" for line in self.console().splitlines()[-100:]))
            return 1
        finally:
            self.down()
