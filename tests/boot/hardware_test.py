#!/usr/bin/env python3
# timeout: 900
"""The README's installation on a mini PC. hardware_long.py tries every profile."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from flashed_machine import FlashedMachine  # noqa: E402

sys.exit(0 if FlashedMachine("mini-pc", dhcp_name="attic").run() else 1)
