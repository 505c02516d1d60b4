/* Images share their disk with the store, and never take the last of it. */
#ifndef DRIVERS_IMAGE_SPACE_H
#define DRIVERS_IMAGE_SPACE_H

#include <stdint.h>

#include "base/err.h"

/* -E_NO_SPACE unless the file system of fd keeps its reserve of blocks and inodes with `bytes`
 * more. */
int image_space_check(int fd, uint64_t bytes, struct err *err) MUST_CHECK;

#endif
