/* Selects a disk in keelson.yaml: `install.disk` and `storage.data_disks.*.disk`. */
#ifndef CONFIG_DISK_SELECTOR_H
#define CONFIG_DISK_SELECTOR_H

#include "lib/codec/json.h"

enum { DISK_SELECTOR_TEXT = 200 };

/* A disk must meet all of these; "" is met by any. */
struct disk_selector {
    char path[DISK_SELECTOR_TEXT];
    char model[DISK_SELECTOR_TEXT], serial[DISK_SELECTOR_TEXT]; /* patterns with * and ? */
    uint64_t min_bytes, max_bytes;
};

/* Returns NULL, or what was expected; *at is then the offending value. */
const char *disk_selector_parse(const struct json **at, struct disk_selector *ret_selector);
/* Model and serial number are compared without case, and a space equals an underscore. The path
 * is compared as it is, so the caller resolves links first. */
bool disk_selector_matches(const struct disk_selector *s, const char *path, uint64_t size_bytes,
                           const char *model, const char *serial);

#endif
