#!/bin/sh
# Each scenario with 20 seeds, which are different for each commit.
exec "${BUILD:-build}/sim/scenarios_sim" seed="$(image/version --epoch)00" seeds=20
