#!/usr/bin/env python3
# guests: 3
# timeout: 10800
"""The boot tests of `make test-system`, and some long ones, with KERNEL=backports: backports_boot_long.py [NAME...]"""

import os
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import backports  # noqa: E402
import steps  # noqa: E402

LONG = "pod_drivers_long", "iso_long", "existing_disks_long"


def passes(name: str) -> None:
    env = {**os.environ, "KERNEL": "backports", "BUILD": str(backports.BUILD), "KEELSON": str(backports.BUILD / "keelson")}
    status = subprocess.run([HERE / f"{name}.py"], env=env).returncode
    assert status == 0, f"its exit status is {status}"


if __name__ == "__main__":
    if not steps.attempt("the image and the ISO build", backports.make, "keelson.img", "keelson.iso"):
        sys.exit(1)
    names = sys.argv[1:] or [*sorted(path.stem for path in HERE.glob("*_test.py")), *LONG]
    sys.exit(not all([steps.attempt(f"{name} passes with this kernel", passes, name) for name in names]))
