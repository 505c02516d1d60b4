#!/usr/bin/env python3
"""kernel_arguments.py with UEFI."""

import sys

import kernel_arguments as k
import slots

sys.exit(slots.main("kernel-arguments", [k.from_the_file, k.bad_file, k.from_the_api, k.bad_change, k.upgraded,
                                         k.rolled_back, k.removed]))
