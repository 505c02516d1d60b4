#!/usr/bin/env python3
# timeout: 2400
"""A sample of slots.py: an upgrade. slots_long.py has the refusals and rollbacks, as tests/sim/boot and bios_test.py do
without a real kernel."""

import sys

import slots

sys.exit(slots.main("slots-test", [slots.upgrade_by_the_guide]))
