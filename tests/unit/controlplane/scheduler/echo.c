#include "tests/unit/kube/client/echo.c"
