/* A file as a read-only block device whose every block dm-verity checks when it is read. */
#ifndef KERNEL_GLUE_BOOT_VERITY_H
#define KERNEL_GLUE_BOOT_VERITY_H

#include <stdint.h>

#include "lib/base/err.h"

struct verity_image {
    const char *path; /* blocks of 4,096 bytes; the SHA-256 tree follows them, without salt */
    uint64_t data_blocks;
    const char *root_hash; /* hexadecimal */
    const char *name;      /* of the device-mapper device; a leftover of that name is replaced */
};

/* Needs the modules loop and dm-verity. The devices are released when `where` is unmounted. */
int verity_mount(const struct verity_image *image, const char *type, const char *where,
                 struct err *err) MUST_CHECK;

#endif
