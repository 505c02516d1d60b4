#!/usr/bin/env python3
"""All steps of tests/lib/everyday.py on an appliance, with images from a registry."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import beds  # noqa: E402
import cluster  # noqa: E402
import everyday  # noqa: E402

guest = cluster.Cluster(os.path.join(cluster.BUILD, "test-everyday"), options=["--hardware", "proxmox", "--tpm"])
sys.exit(beds.run(guest, [("the node boots", cluster.Cluster.up), *everyday.all_steps(guest.registry)], keep_going=False))
