#!/bin/sh
# The runtime is killed at each of its steps on the appliance, a pod leaves 100,000 orphans, and
# all kinds of layers and clients flood the node.
EXHAUSTIVE=1 exec tests/boot/containers_test.py floods pressure
