/* TLS that is none, as the tests of the kubelet have it. */
#include "tests/unit/node/kubelet/fake_tls.c" // NOLINT(bugprone-suspicious-include)
