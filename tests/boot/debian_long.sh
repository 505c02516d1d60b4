#!/bin/sh
# The Debian host, and NFS volumes and IPVS on it.
EXHAUSTIVE=1 exec tests/boot/debian_test.py
