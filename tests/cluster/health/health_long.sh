#!/bin/sh
# binary: shipped
# Every fault and every harmless state.
EXHAUSTIVE=1 exec tests/cluster/health/health_test.py
