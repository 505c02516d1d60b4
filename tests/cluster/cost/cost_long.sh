#!/bin/sh
# guests: 2
# Every list, map and string of every kind grows, singly and in pairs.
exec "$(dirname "$0")/cost_test.py" '.*' --long-cases --jobs 6 "$@"
