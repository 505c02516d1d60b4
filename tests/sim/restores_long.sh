#!/bin/sh
# Volume backups and restores, and the model of restic, with seeds that are different for each commit.
first=$(image/version --epoch)000 status=0
"${BUILD:-build}/sim/restores_sim" seed="$first" seeds=400 || status=1
for seed in $(seq "$first" $((first + 9))); do
    "${BUILD:-build}/sim/repository_sim" seed="$seed" attempts=30 || status=1
done
exit $status
