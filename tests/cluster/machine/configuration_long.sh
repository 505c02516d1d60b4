#!/bin/sh
# The variants of a trial that configuration_test.py leaves out.
exec tests/cluster/machine/configuration_test.py guide blocked_tunnel strict_policies
