/* A small database of time zones for tests: files whose yearly rule stands here. */
#ifndef TESTS_UNIT_CODEC_ZONE_FILES_H
#define TESTS_UNIT_CODEC_ZONE_FILES_H

#include "lib/codec/zone.h"

extern const struct zone_files test_zones;

/* A file with `count` changes of the clock (Unix seconds, and the offset from then on; the first of offsets is
 * that before them) and a rule behind them. */
void test_zone_write(struct buf *out, const int64_t *times, const int32_t *offsets, unsigned count, const char *rule);

#endif
