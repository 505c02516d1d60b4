#!/bin/sh
# guests: 3
# timeout: 5400
# last_release_long.py with the whole full cluster, on one control plane node and two workers.
CONTROL=1 SCALE=1 exec "$(dirname "$0")/last_release_long.py"
