#!/bin/sh
# All cases of the unit tests that otherwise run a sample (tests/lib/sweep.h).
status=0
for source in $(grep -rl --include='*_test.c' tests/lib/sweep.h tests/unit); do
    EXHAUSTIVE=1 "${BUILD:-build}/asan/${source%.c}" || status=1
done
exit $status
