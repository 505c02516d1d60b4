/* TLS that is none, as the tests of the kubelet have it. */
#include "../node/fake_tls.c" // NOLINT(bugprone-suspicious-include)
