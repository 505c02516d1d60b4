#!/bin/sh
# The Debian host with all hardening of its kernel, and NFS volumes and IPVS on it.
EXHAUSTIVE=1 APPEND='' exec tests/boot/debian_test.py
