#!/usr/bin/env python3
"""slots.py on a legacy BIOS."""

import sys

import slots

sys.exit(slots.main("bios-long", [slots.needs_uefi, slots.early_panic, slots.upgrade, slots.rollback], bios=True))
