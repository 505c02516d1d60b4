#!/bin/sh
# The sanitizers find the planted errors of tests/fault/sanitizers_test.c in the build for libFuzzer too.
exec "${BUILD:-build}/libfuzzer/sanitizers_test"
