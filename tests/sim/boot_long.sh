#!/bin/sh
# All scenarios of the boot simulator, with other orders of steps and other torn writes.
"${BUILD:-build}/sim/boot_sim" seed=3 quick=1 || exit 1
for seed in 1 2; do
    "${BUILD:-build}/sim/boot_sim" seed="$seed" || exit 1
done
