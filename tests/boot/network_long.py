#!/usr/bin/env python3
# guests: 3
"""All checks of tests/network on three appliances in QEMU. The drivers are killed at each netlink step of IPVS, IPIP, GRE
and WireGuard. cluster_test.py has the tunnels that need a guest's kernel."""

import os
import sys

TESTS = os.path.abspath(os.path.join(os.path.dirname(__file__), ".."))
sys.path[:0] = [os.path.join(TESTS, "network"), os.path.join(TESTS, "lib")]
os.environ["EXHAUSTIVE"] = "1"
import checks  # noqa: E402
from guests import Guests  # noqa: E402

sys.exit(checks.main(Guests))
