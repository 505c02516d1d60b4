/*
 * Makes the kernel match `kernel:` of the node's configuration. The previous values of sysctls and
 * offloads are recorded in /run before they change, and return once their setting is gone. A module
 * is never unloaded, so a block or an option takes effect when the module would next be loaded.
 */
#ifndef DRIVERS_BOOT_KERNEL_SETTINGS_H
#define DRIVERS_BOOT_KERNEL_SETTINGS_H

#include "lib/codec/json.h"

/* kernel: validated; NULL for no settings. Applies all that it can, and returns the first failure,
 * whose message starts with the key. */
int kernel_settings_apply(struct arena *a, const struct json *kernel, struct err *err) MUST_CHECK;
/* Records which modules were loaded before any setting could apply to them. */
int kernel_settings_note_early_modules(struct err *err) MUST_CHECK;

#endif
