#!/bin/sh
# The runtime is killed at each of its steps on the appliance, and a pod leaves 100,000 orphans.
EXHAUSTIVE=1 exec tests/boot/containers_test.py floods pressure
