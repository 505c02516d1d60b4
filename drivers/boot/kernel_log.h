/* Reads what the kernel itself has logged in this boot, as far as it still has it. */
#ifndef DRIVERS_BOOT_KERNEL_LOG_H
#define DRIVERS_BOOT_KERNEL_LOG_H

#include "lib/codec/fault_text.h"

/* path: of /dev/kmsg. Visits the records, oldest first; none if that cannot be read. */
void kernel_log_read(const char *path, void (*visit)(void *ctx, const struct kernel_record *record),
                     void *ctx);

#endif
