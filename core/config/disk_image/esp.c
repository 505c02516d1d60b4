/* See esp.h. The table's checksums are firmware's business: a wrong place is found out by its contents. */
#include "config/disk_image/esp.h"

#include <string.h>

enum { SECTOR = 512, ENTRY = 128, ENTRIES = 128 };
enum { AT_TABLE = 72, AT_COUNT = 80, AT_ENTRY_SIZE = 84, AT_FIRST = 32, AT_LAST = 40 }; /* little endian */

static uint64_t get(const uint8_t *p, int bytes)
{
    uint64_t v = 0;
    for (int i = bytes - 1; i >= 0; i--)
        v = v << 8 | p[i];
    return v;
}

static int read_at(const struct fat_place *p, uint64_t at, void *to, size_t n)
{
    size_t got;
    int rc = p->disk->ops->read(p->disk->ctx, p->file, at, to, n, &got);
    return rc == 0 && got < n ? -E_EOF : rc;
}

int esp_find(struct fat_place *place, struct err *err)
{
    static const uint8_t esp[16] = {0x28, 0x73, 0x2a, 0xc1, 0x1f, 0xf8, 0xd2, 0x11,
                                    0xba, 0x4b, 0x00, 0xa0, 0xc9, 0x3e, 0xc9, 0x3b};
    uint8_t header[SECTOR], entry[ENTRY];
    uint64_t size;
    int rc = place->disk->ops->size(place->disk->ctx, place->file, &size);
    if (rc < 0)
        return err_set(err, -rc, "%s", err_text(rc));
    uint64_t sectors = size / SECTOR;
    if (read_at(place, SECTOR, header, sizeof header) < 0 || memcmp(header, "EFI PART", 8) != 0 ||
        get(header + AT_ENTRY_SIZE, 4) != ENTRY || get(header + AT_TABLE, 8) >= sectors)
        return err_set(err, E_NOT_FOUND, "is no disk image with a GPT");
    for (uint32_t i = 0; i < ENTRIES && i < get(header + AT_COUNT, 4); i++) {
        rc = read_at(place, get(header + AT_TABLE, 8) * SECTOR + i * ENTRY, entry, sizeof entry);
        if (rc < 0)
            return err_set(err, -rc, "its partition table cannot be read: %s", err_text(rc));
        uint64_t first = get(entry + AT_FIRST, 8), last = get(entry + AT_LAST, 8);
        if (memcmp(entry, esp, sizeof esp) != 0)
            continue;
        if (first > last || last >= sectors)
            return err_set(err, E_CORRUPT, "its EFI system partition does not lie within it: the image is cut off");
        place->at = first * SECTOR;
        place->size_bytes = (last - first + 1) * SECTOR;
        return 0;
    }
    return err_set(err, E_NOT_FOUND, "has no EFI system partition");
}
