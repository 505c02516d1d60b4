/*
 * Gives a disk of release a5e3c93 (version 0.1.0), whose firmware starts the kernel image directly,
 * the boot slots of this release. The state partition's file system is never written, so the old
 * release may be running from it.
 *
 *   1. KEELSON-BOOT is formatted, and gets the system image and the new kernel image, for one trial
 *   2. it is read back, and enters the partition table
 *   3. the ESP gets the boot loader's configuration
 *   4. one sector makes EFI/BOOT/BOOTX64.EFI the boot loader; the old kernel image is now a slot
 *
 * Before step 4 the disk boots the old release, and the migration can be repeated. After it, the
 * disk boots the new release, which moves its system image to the state partition, and then either
 * confirms itself or falls back to the old one.
 */
#ifndef INSTALL_MIGRATION_H
#define INSTALL_MIGRATION_H

#include "lib/codec/gpt.h"
#include "machine/install/migration_files.h"

enum migration_state {
    MIGRATION_NEEDED,
    MIGRATION_FAILED_BEFORE, /* the disk boots its fallback; applying gives it another trial */
    MIGRATION_PENDING,       /* the next boot is the trial of this release */
    MIGRATION_DONE,
};

struct migration {
    const struct gpt_disk *disk;         /* its sync also drops what is cached */
    const struct migration_files *files; /* verified */
    const char *attempt;                 /* or NULL; one that has failed is refused */
    const uint64_t *state_free_bytes;    /* of a mounted state partition; else NULL */
    int64_t now_s;
    /* Set by migration_check. */
    enum migration_state state;
    struct gpt table; /* as it will be */
    struct gpt_partition esp, boot;
};

/* Only reads. An error names what cannot work, and the remedy. */
int migration_check(struct migration *m, struct err *err) MUST_CHECK;
/* For MIGRATION_NEEDED and MIGRATION_FAILED_BEFORE. */
int migration_apply(struct migration *m, struct err *err) MUST_CHECK;

#endif
