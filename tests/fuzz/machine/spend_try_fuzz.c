/* An ESP on which the U-Boot driver counts a boot. It may change only one '1', to '0'. */
#include <string.h>

#include "image/media/rpi4/spend_try.h"
#include "lib/base/assert.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

struct input {
    const uint8_t *data;
    size_t sectors, changes;
};

static bool transfer(const struct spend_volume *volume, uint64_t sector, bool write)
{
    struct input *in = volume->ctx;
    if (sector >= in->sectors)
        return false;
    const uint8_t *stored = in->data + sector * SPEND_SECTOR_BYTES;
    if (!write)
        memcpy(volume->bytes, stored, SPEND_SECTOR_BYTES);
    for (size_t i = 0; write && i < SPEND_SECTOR_BYTES; i++)
        if (volume->bytes[i] != stored[i]) {
            ASSERT(stored[i] == '1' && volume->bytes[i] == '0');
            in->changes++;
        }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t bytes[SPEND_SECTOR_BYTES];
    uint16_t entry[SPEND_NAME_UNITS];
    struct input in = {.data = data, .sectors = size / SPEND_SECTOR_BYTES};
    const struct spend_volume volume = {.transfer = transfer, .ctx = &in, .bytes = bytes};
    const bool done = spend_try(&volume, entry) == SPEND_DONE;
    ASSERT(in.changes == (done ? 1 : 0));
    return 0;
}
