#!/bin/sh
# binary: shipped
# Every verb on large objects of every shape.
exec "$(dirname "$0")/large_objects_test.py" all
