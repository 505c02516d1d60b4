#!/bin/sh
# The instruction budgets, with nine samples of each operation.
EXHAUSTIVE=1 exec tests/sim/instructions_test.py
