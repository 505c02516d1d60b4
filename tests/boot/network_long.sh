#!/bin/sh
# guests: 3
# All network checks on appliances. The drivers are killed at each netlink step of IPVS, IPIP, GRE and WireGuard.
EXHAUSTIVE=1 exec tests/boot/network_test.py
