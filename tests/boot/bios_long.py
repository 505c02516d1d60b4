#!/usr/bin/env python3
"""slots.py and kernel_arguments.py on a legacy BIOS."""

import sys

import kernel_arguments as k
import slots

sys.exit(slots.main("bios-long", [slots.needs_uefi, k.from_the_api, k.bad_change, k.upgraded, k.downgraded, k.rolled_back],
                    bios=True))
