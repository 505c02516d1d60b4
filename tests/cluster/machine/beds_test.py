#!/usr/bin/env python3
"""The beds on this machine keep the contract of tests/lib/beds.py. tests/boot/beds_long.py has the guests."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
import bed_contract  # noqa: E402
import hosts  # noqa: E402
from control import Control  # noqa: E402
from host_node import HostNode  # noqa: E402
from steps import attempt  # noqa: E402

hosts.enter_namespace()
hosts.ip("link", "set", "lo", "up")
sys.exit(not all([attempt("Control", bed_contract.check, Control()), attempt("Hosts", bed_contract.check, hosts.Hosts(1)),
                  attempt("HostNode", bed_contract.check, HostNode())]))
