#!/bin/sh
# The backups of each release are restored in each way.
EXHAUSTIVE=1 exec tests/cluster/store/released_test.py
