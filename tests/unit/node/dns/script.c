/* The transport that a test plays, as the client's tests have it. */
#include "tests/unit/kube/client/script.c"
