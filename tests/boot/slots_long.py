#!/usr/bin/env python3
"""The rest of slots.py: refusals, a registry, manual rollbacks, releases that fail, and other hardware."""

import sys

import slots

sys.exit(slots.main("slots-long", [slots.refusals, slots.registry,
                                   slots.guide, slots.upgrade, slots.rollback, slots.early_panic, slots.early_hang,
                                   slots.panic, slots.hang, slots.pod_network, slots.containers, slots.services,
                                   slots.hardware_watchdog, slots.no_second_partition]))
