#include "tests/unit/kube/client/script.c"
