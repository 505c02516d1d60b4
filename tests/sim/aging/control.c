/* The role control as it is, but for the disk thread of its store. */
#include "aging.h"
#define store_open aging_store_open
#include "main/control/control.c"
