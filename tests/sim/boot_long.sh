#!/bin/sh
# All scenarios of the boot simulator, with other orders of steps and other torn writes.
for seed in 1 2 3; do
    "${BUILD:-build}/sim/boot_sim" seed="$seed" || exit 1
done
