/* The rows of `storage.existing_disks`, for the table of config_keys.c, whose macros they use. */
#ifndef CONFIG_CONFIG_KEYS_EXISTING_DISKS_H
#define CONFIG_CONFIG_KEYS_EXISTING_DISKS_H

#include "machine/config/config_keys.h"

const char *config_check_existing_disk(struct config_value *v);

/* clang-format off */
#define EXISTING_DISK_ROWS                                                                         \
    {"storage.existing_disks", .type = CONFIG_MAP, .restarts = RESTART(NODE), .max = 32,           \
     .ok = config_name_ok, .expected = "up to 32 disks, each named by a DNS label like photos",    \
     .default_text = "none",                                                                       \
     .description = "up to 32 [file systems with data](../storage/existing-disks.md) that the "    \
                    "appliance mounts at `/state/existing/NAME`, by name"},                        \
    {"storage.existing_disks.*", .type = CONFIG_OBJECT, .check = config_check_existing_disk},      \
    {"storage.existing_disks.*.uuid", .type = CONFIG_TEXT, .max = 36, .default_text = "any",       \
     .expected = "a UUID as in status.diskContents, without UUID=",                                \
     .description = "the file system's UUID. This or `label` is required"},                        \
    {"storage.existing_disks.*.label", .type = CONFIG_TEXT, .max = 384, .default_text = "any",     \
     .description = "the file system's label"},                                                    \
    {"storage.existing_disks.*.serial", .type = CONFIG_TEXT, .max = 128, .default_text = "any",    \
     .description = "the serial number of its disk, to tell it from a copy"},                      \
    {"storage.existing_disks.*.writable", .type = CONFIG_BOOL, .default_text = "`false`",          \
     .description = "let pods change it"}
/* clang-format on */

#endif
