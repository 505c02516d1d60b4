/* Usage history lives in "usage" below the store's directory, so a reset erases both. */
#ifndef MAIN_CONTROL_USAGE_DIRECTORY_H
#define MAIN_CONTROL_USAGE_DIRECTORY_H

#include "lib/port/disk.h"

/* For struct usage_directory. store_fd points to an int. */
int usage_directory_open(void *store_fd, struct disk *ret_disk, struct err *err) MUST_CHECK;

#endif
