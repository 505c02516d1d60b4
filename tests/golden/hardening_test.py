#!/usr/bin/env python3
"""The shipped programs are hardened, and planted errors are stopped."""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
import hardening  # noqa: E402
from emulation import BUILD, DEPS  # noqa: E402

sys.exit(hardening.check(hardening.Build("amd64", BUILD, DEPS)))
