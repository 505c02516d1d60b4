#!/bin/sh
# Every planted bug is found.
exec tests/sim/mutants
