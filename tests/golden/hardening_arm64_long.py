#!/usr/bin/env python3
"""hardening_test.py for arm64, under qemu-user."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import arm64  # noqa: E402
import hardening  # noqa: E402

arm64.make("hardened-programs")
sys.exit(hardening.check(hardening.Build("arm64", arm64.BUILD, arm64.DEPS, [Path("qemu-aarch64")])))
