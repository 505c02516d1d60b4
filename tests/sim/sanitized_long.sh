#!/bin/sh
# With sanitizers: all fixed seeds of the store's simulator, and all interleavings of the Raft core.
EXHAUSTIVE=1 "${BUILD:-build}/asan/tests/sim/store/store_sim" || exit 1
exec "${BUILD:-build}/asan/tests/sim/exhaustive"
