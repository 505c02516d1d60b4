#!/bin/sh
# Every interleaving of a three-node Raft core, at several small bounds.
program=${BUILD:-build}/sim/exhaustive
status=0
"$program" || status=1
for bounds in "timeouts=1 proposals=1 crashes=1" "timeouts=2 crashes=1" "timeouts=2 damages=1"; do
    # shellcheck disable=SC2086 # one argument for each bound
    if "$program" $bounds; then echo "ok $bounds"; else echo "not ok $bounds" && status=1; fi
done
exit $status
