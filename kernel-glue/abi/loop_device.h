/* Loop devices: loop(4). Failures are -E_* by errno, which is left set. */
#ifndef KERNEL_GLUE_ABI_LOOP_DEVICE_H
#define KERNEL_GLUE_ABI_LOOP_DEVICE_H

#include "lib/base/err.h"

enum { LOOP_DEVICE_PATH_BYTES = 24, LOOP_DEVICE_BLOCK_BYTES = 4096 };

const char *loop_device_path(unsigned number, char ret_path[LOOP_DEVICE_PATH_BYTES]);

/* Creates the device for a file, with direct I/O and without discards, and opens it with O_DIRECT.
 * It makes the file synchronous, and so has no write cache. It releases the file when its last user
 * closes it. -E_BUSY: it has a file. */
int loop_device_open(unsigned number, int file_fd, int *ret_fd) MUST_CHECK;
/* With direct I/O and any free number. Every write to it fails, also one of the kernel itself. */
int loop_device_open_read_only(int file_fd, unsigned block_bytes,
                               char ret_path[LOOP_DEVICE_PATH_BYTES], int *ret_fd) MUST_CHECK;
/* Takes the present size of its file. */
int loop_device_grow(unsigned number) MUST_CHECK;
/* Makes all later requests fail, also those of the kernel itself. It waits for those in progress. 0
 * also if it has no file. */
int loop_device_disable(unsigned number) MUST_CHECK;
/* 0 also if there is none. -E_BUSY: it has a file, or is open. */
int loop_device_remove(unsigned number) MUST_CHECK;

#endif
