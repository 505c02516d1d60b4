/* Variants of file_write_atomic (lib/port/file.h) for drivers. */
#ifndef DRIVERS_FILE_REPLACE_H
#define DRIVERS_FILE_REPLACE_H

#include "lib/port/file.h"

/* Atomic for readers and concurrent writers, but not durable: for state that a reboot voids. */
int file_write_unsynced(int at_fd, const char *path, struct str content, mode_t mode,
                        struct err *err) MUST_CHECK;
/* Durably renames a file that the caller has written and synced in the same directory. */
int file_commit(int at_fd, const char *temporary, const char *path, struct err *err) MUST_CHECK;

#endif
