#!/usr/bin/env python3
"""upgrade_check_test.py against the API server of the last release, which is where owners run the command."""

import runpy
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import control  # noqa: E402
from released_build import last_release_build  # noqa: E402

control.KEELSON = str(last_release_build() / "keelson")
runpy.run_path(str(Path(__file__).with_name("upgrade_check_test.py")))
