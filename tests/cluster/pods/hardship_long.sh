#!/bin/sh
# The runtime is killed at each of its mount, netlink and cgroup steps, on a host.
EXHAUSTIVE=1 exec tests/cluster/pods/hardship_test.py
