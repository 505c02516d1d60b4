#include "../node/fake_tls.c" // NOLINT(bugprone-suspicious-include)
