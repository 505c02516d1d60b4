#!/bin/sh
# Each scenario 30 times, with other seeds for each commit.
exec "${BUILD:-build}/sim/controllers_sim" seed="$(image/version --epoch)000" seeds=360
