/* See volume_copy_call.h. */
#include "lib/port/volume_copy_call.h"

enum { MARGIN_DIVISOR = 20, MARGIN_MAX_BYTES = 1 << 30 };

int64_t volume_copy_margin(const struct runtime_room *room, enum disk_unit unit)
{
    const int64_t by_size = room->size_bytes / MARGIN_MAX_BYTES;
    return (unit == DISK_BYTES ? room->size_bytes : room->inodes) /
           (by_size < MARGIN_DIVISOR ? MARGIN_DIVISOR : by_size + 1);
}

int64_t volume_copy_spare(const struct runtime_room *room, enum disk_unit unit, int64_t keep)
{
    if (unit == DISK_BYTES)
        return room->available_bytes - keep;
    return room->inodes ? room->inodes_free - keep : INT64_MAX / 2; /* Btrfs does not count them */
}
