#!/usr/bin/env python3
# timeout: 2400
"""A sample of slots.py: refusals, an upgrade, a manual rollback and an automatic one."""

import sys

import slots

sys.exit(slots.main("slots-test", [slots.refusals, slots.registry, slots.guide, slots.early_panic]))
