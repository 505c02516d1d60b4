#!/bin/sh
# binary: shipped
# trial_skew_long.py with release 0.2.0, whose leaders and nodes do not judge workloads.
OLD_RELEASE=0.2.0 exec "$(dirname "$0")/trial_skew_long.py"
