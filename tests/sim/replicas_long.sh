#!/bin/sh
# Every state of a replicated volume at several small bounds, and random paths at larger ones.
program=${BUILD:-build}/sim/replicas
status=0
for bounds in "faults=1 delays=1" "faults=2 only=disk,partition" "faults=2 only=replace" "walks=150000 faults=4 delays=4"; do
    # shellcheck disable=SC2086 # one argument for each bound
    if "$program" $bounds; then echo "ok $bounds"; else echo "not ok $bounds" && status=1; fi
done
exit $status
