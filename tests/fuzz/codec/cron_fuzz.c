/* A schedule that was understood comes later than any time, on a minute of its own. */
#include "lib/base/assert.h"
#include "lib/codec/cron.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const int64_t times[] = {0, -1, INT64_C(1795456799999999), INT64_C(-62135596800000000)};
    struct cron c;
    struct err err;
    struct arena a CLEANUP_ARENA;
    int64_t next;
    arena_init(&a, 1024 * 1024);
    if (cron_parse(str_make(data, size), NULL, &a, &c, &err) < 0)
        return 0;
    for (size_t i = 0; i < sizeof times / sizeof times[0]; i++)
        if (cron_next(&c, times[i], NULL, &next) == 0)
            ASSERT(next > times[i] && next % (c.every_s ? 1000000 : 60000000) == 0);
    return 0;
}
