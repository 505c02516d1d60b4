#!/usr/bin/env python3
# timeout: 1500
# guests: 3
"""The checks of tests/network on three appliances in QEMU."""

import os
import sys

TESTS = os.path.abspath(os.path.join(os.path.dirname(__file__), ".."))
sys.path[:0] = [os.path.join(TESTS, "network"), os.path.join(TESTS, "lib")]
import checks  # noqa: E402
from guests import Guests  # noqa: E402

SAMPLE = ["links"]  # its tunnels need a guest's kernel; network_long.sh runs all

sys.exit(checks.main(Guests, checks.MODULES if os.environ.get("EXHAUSTIVE") else SAMPLE))
