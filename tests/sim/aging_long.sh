#!/bin/sh
# Ten clusters age for 25 years, from other seeds for each commit.
first=$(image/version --epoch)0
for seed in $(seq "$first" $((first + 9))); do
    "${BUILD:-build}/sim/aging_sim" seed="$seed" || exit 1
done
