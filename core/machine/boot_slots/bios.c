/*
 * The slots on a legacy BIOS. See slots_int.h. GRUB (image/boot/grub.cfg) chooses among the same
 * names as systemd-boot, but cannot rename a file. It counts a try by writing the ARMED name into a
 * record of one sector, and skips the name that it finds there. slots_settle renames the slot.
 */
#include "machine/boot_slots/slots_int.h"

#define RECORD_PATH "loader/bios/tried"

enum { RECORD_BYTES = 512, DESCRIPTION_AT = 256 << 10 /* image/boot/uki.sh */ };

int slots_bios_check_kernel(struct str kernel, struct err *err)
{
    if (kernel.n > DESCRIPTION_AT &&
        str_starts(str_make(kernel.p + DESCRIPTION_AT, kernel.n - DESCRIPTION_AT),
                   STR(GRUB_SIGNATURE)))
        return 0;
    return err_set(err, E_UNSUPPORTED,
                   "it needs UEFI, and this machine boots with a legacy BIOS: use a later release");
}

int slots_bios_forget_try(const struct slots *s, struct err *err)
{
    char record[RECORD_BYTES];
    memset(record, '#', sizeof record);
    memcpy(record, GRUB_SIGNATURE, sizeof GRUB_SIGNATURE - 1);
    const int rc =
        fat_put(&s->at[0].volume, RECORD_PATH, str_make(record, sizeof record), s->now_s, err);
    return rc < 0 ? err_wrap(err, rc, "%s", s->at[0].partition) : 0;
}

bool slots_bios_has_tried(const struct slots *s, struct str name)
{
    CLEANUP_BUF struct buf record;
    buf_init(&record, RECORD_BYTES + 1);
    return s->legacy_bios && fat_get(&s->at[0].volume, RECORD_PATH, &record, NULL) == 0 &&
           str_find(buf_str(&record), name) >= 0;
}
