#!/usr/bin/env python3
# timeout: 3600
"""The README's installation on each hardware profile of qemu/cluster: hardware_long.py [PROFILE...]"""

import os
import re
import sys
from pathlib import Path

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import beds  # noqa: E402
import cluster  # noqa: E402
from flashed_machine import BOOT, POWER_CUT, RUNNING, FlashedMachine  # noqa: E402

PROFILES = re.findall(r"PROFILES='(.*)'", Path(cluster.TOP, "qemu", "hardware.sh").read_text())[0].split()

sys.exit(max(beds.run(FlashedMachine(profile), [(f"{profile}: {name}", step) for name, step in (BOOT, *RUNNING, POWER_CUT)],
                      keep_going=False) for profile in sys.argv[1:] or PROFILES))
