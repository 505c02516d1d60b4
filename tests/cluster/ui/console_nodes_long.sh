#!/bin/sh
# guests: 2
# Every step of console_test.py.
EXHAUSTIVE=1 exec tests/cluster/ui/console_test.py
