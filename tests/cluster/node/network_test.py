#!/usr/bin/env python3
# timeout: 900
"""The checks of tests/network on three hosts made of namespaces."""

import os
import sys

TESTS = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
sys.path[:0] = [os.path.join(TESTS, "network"), os.path.join(TESTS, "lib")]
import checks  # noqa: E402
from testbed import Testbed  # noqa: E402

sys.exit(checks.main(Testbed))
