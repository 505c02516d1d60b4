/* /proc/drbd. A search must find the last of what a walk shows for that minor. */
#include <stddef.h>
#include <stdint.h>

#include "lib/base/assert.h"
#include "lib/port/drbd_status.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

struct last {
    uint32_t minor;
    struct drbd_status status;
};

static void check(void *ctx, uint32_t minor, const struct drbd_status *s)
{
    ASSERT(s->link > DRBD_UNCONFIGURED && s->link <= DRBD_SYNC_TARGET);
    ASSERT(s->disk <= DRBD_UP_TO_DATE && s->peer_disk <= DRBD_UP_TO_DATE);
    ASSERT(s->out_of_sync_bytes >= 0 && s->out_of_sync_bytes % 1024 == 0);
    *(struct last *)ctx = (struct last){minor, *s};
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
    struct last last = {0};
    struct drbd_status found = {0};
    struct err err = {0};
    const int rc = drbd_status_each(str_make(p, n), check, &last, &err);
    ASSERT(rc == 0 || (rc == -E_INVALID && err.text[0]));
    ASSERT(drbd_status_find(str_make(p, n), last.minor, &found, NULL) == rc);
    ASSERT(rc < 0 || (found.link == last.status.link && found.disk == last.status.disk &&
                      found.out_of_sync_bytes == last.status.out_of_sync_bytes));
    return 0;
}
