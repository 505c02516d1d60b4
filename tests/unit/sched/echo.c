#include "../client/echo.c"
