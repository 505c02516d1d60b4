#!/bin/sh
# guests: 3
# Twenty power cuts in a cluster of three guests, a database, a replaced leader and a restore.
CUTS=20 SEED=${SEED:-$(image/version --epoch)} exec tests/boot/cluster_test.py
