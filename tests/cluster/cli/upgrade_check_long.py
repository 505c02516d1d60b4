#!/usr/bin/env python3
"""upgrade_check_test.py against the API server of release 0.2.0, where owners look for what 0.3.0 affects."""

import runpy
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
import control  # noqa: E402
from released_build import release_build  # noqa: E402

control.KEELSON = str(release_build("0.2.0") / "keelson")
runpy.run_path(str(Path(__file__).with_name("upgrade_check_test.py")))
