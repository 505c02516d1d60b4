/* Free space check for image pulls. Images share the disk with the datastore and must never fill
 * it. */
#ifndef DRIVERS_IMAGE_SPACE_H
#define DRIVERS_IMAGE_SPACE_H

#include <stdint.h>

#include "lib/base/err.h"

/* -E_NO_SPACE unless the file system of fd keeps its reserve of blocks and inodes with `bytes`
 * more. */
int image_space_check(int fd, uint64_t bytes, struct err *err) MUST_CHECK;

#endif
