"""A disk image with the real layout and no system in it, for tests of the commands that edit images."""

import subprocess
import tempfile
from pathlib import Path

CONTENT = "a kernel\n"  # of the boot loader, the kernel image and the system image


def make(path: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        part = Path(directory, "part")
        for suffix in "", ".img", ".verity":
            part.with_suffix(suffix).write_text("0" * 64 + " 1\n" if suffix == ".verity" else CONTENT)
        subprocess.run([Path(__file__).resolve().parents[2] / "image/media/mkdisk", part, part, part, "1", path], check=True,
                       stdout=subprocess.DEVNULL)
