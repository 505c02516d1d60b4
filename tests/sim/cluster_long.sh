#!/bin/sh
# Every pair of operations with every fault, from other seeds for each commit.
exec "${BUILD:-build}/sim/cluster_sim" seed="$(image/version --epoch)0000" seeds=0
