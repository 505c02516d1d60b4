/* What the parts of kernel_settings.h share. */
#ifndef DRIVERS_BOOT_KERNEL_SETTINGS_INT_H
#define DRIVERS_BOOT_KERNEL_SETTINGS_INT_H

#include "drivers/boot/kernel_settings.h"

struct kernel_update {
    struct arena *arena;
    const struct json *wanted;
    /* {sysctls: {PATH: [PATH, value]}, offloads: {interface index: {mask, bits}}} */
    struct json *previous;
    int rc; /* the first failure */
    struct err *err;
};

void kernel_update_fail(struct kernel_update *u, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Stores u->previous. False: that has failed, so nothing may be changed. */
bool kernel_update_save(struct kernel_update *u);

void kernel_update_modules(struct kernel_update *u);
void kernel_update_sysctls(struct kernel_update *u);
void kernel_update_offloads(struct kernel_update *u);

#endif
