#!/bin/sh -e
# Other seeds for each commit, on one node and on a cluster.
for size in one-node four-nodes; do
    "${BUILD:-build}/sim/churn/churn_sim" seed="$(image/version --epoch)0" seeds=3 rounds=40 $size
done
