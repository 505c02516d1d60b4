#!/usr/bin/env python3
# timeout: 2400
"""A sample of slots.py: refusals and an upgrade. slots_long.py has the rollbacks, as tests/sim/boot and bios_test.py do
without a real kernel."""

import sys

import slots

sys.exit(slots.main("slots-test", [slots.refusals, slots.registry, slots.upgrade_by_the_guide]))
