/* The time zones of tests, as those of the codec have them. */
#include "tests/unit/lib/codec/zone_files.c"
