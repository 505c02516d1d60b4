/*
 * Counts a boot on a FAT32 volume without a file system driver (Microsoft's FAT
 * specification 1.03). It changes one character of a long name, so a power cut leaves the old name
 * or the new one. Freestanding: it is part of boot_counter.c.
 */
#ifndef IMAGE_RPI4_SPEND_TRY_H
#define IMAGE_RPI4_SPEND_TRY_H

#include <stdbool.h>
#include <stdint.h>

enum { SPEND_SECTOR_BYTES = 512, SPEND_NAME_UNITS = 20 * 13 + 1 };
enum spend_result { SPEND_NOTHING, SPEND_DONE, SPEND_FAILED };

struct spend_volume {
    /* Reads or durably writes `bytes`. False after an error, or if there is no such sector. */
    bool (*transfer)(const struct spend_volume *, uint64_t sector, bool write);
    void *ctx;
    uint8_t *bytes; /* one sector */
};

/* Turns +1 into +0 in the first EFI/Linux/NAME+1.efi, or else loader/entries/NAME+1.conf. After
 * SPEND_DONE, ret_entry is systemd-boot's ID of it: the name without the counter. */
enum spend_result spend_try(const struct spend_volume *volume,
                            uint16_t ret_entry[SPEND_NAME_UNITS]);

#endif
