# This machine's configuration. Every key has a default, and no key at all is a cluster of one node.
# The keys are in docs/reference/configuration.md of the manual (see keelson(1)).
#
# To join a cluster that there is already, as a worker:
#
#join:
#  endpoints: ["192.0.2.1:6443"]
#  token: abcdef.0123456789abcdef
