/* The running appliance's slots (machine/boot_slots/slots.h), opened for a root process. */
#ifndef INIT_OPERATIONS_BOOT_SLOTS_H
#define INIT_OPERATIONS_BOOT_SLOTS_H

#include "machine/boot_slots/slots.h"

struct boot_slots {
    struct slots slots;
    struct disk system;
    int lock_fd, partition_fds[SLOT_COUNT];
    char system_name[RELEASE_SYSTEM_NAME_BYTES], boot_id[64];
};

/* Waits for other users of the slots, then reads and settles them. With `write`, a partition that
 * is mounted is waited for briefly (-E_BUSY), and cannot be mounted until the slots are closed.
 * *b must not move. Close it also after a failure. */
int boot_slots_open(struct boot_slots *b, struct arena *a, const char *state_dir, bool write,
                    struct err *err) MUST_CHECK;
void boot_slots_close(struct boot_slots *b);
/* Before the state partition is mounted: takes this boot's try if the boot loader has not.
 * *ret_on_trial is also set after a failure, as far as that is known. */
int boot_slots_take_try(struct arena *a, bool *ret_on_trial, struct err *err) MUST_CHECK;
/* slots_confirm, if the system image is mounted. */
int boot_slots_confirm(struct slots *s, struct err *err) MUST_CHECK;
/* From the kernel's command line. */
enum slots_boot boot_slots_booted_with(void);
/* Whether this boot is the trial that the previous one prepared. Reads one small file. */
bool boot_slots_expect_trial(const char *state_dir);

#endif
