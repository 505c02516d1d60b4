#!/bin/sh
# timeout: 14400
# Every pair of operations with every fault, from other seeds for each commit: 5,624 rounds of over a second.
exec "${BUILD:-build}/sim/cluster_sim" seed="$(image/version --epoch)0000" seeds=0
