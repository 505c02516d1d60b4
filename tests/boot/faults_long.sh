#!/bin/sh
# Every step of faults_test.py.
EXHAUSTIVE=1 exec tests/boot/faults_test.py
