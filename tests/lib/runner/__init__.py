"""The parts of tests/lib/run."""
