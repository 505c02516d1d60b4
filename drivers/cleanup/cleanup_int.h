/* Shared by the files that implement lib/port/host_cleanup.h. */
#ifndef DRIVERS_CLEANUP_CLEANUP_INT_H
#define DRIVERS_CLEANUP_CLEANUP_INT_H

#include "lib/port/host_cleanup.h"

enum { CLEANUP_LIST_MAX_BYTES = 256 * 1024 * 1024 };

/* Takes the next name off what host_list_directory returned; NULL at the end. */
const char *cleanup_next_name(struct str *rest);
/* Appends a file of unknown size, such as one of /proc. */
int cleanup_read(int dir_fd, const char *path, struct buf *out) MUST_CHECK;
/* Whether the path leads to the same file as the one below other_fd; "." is other_fd itself. */
bool cleanup_same_file(int dir_fd, const char *path, int other_fd, const char *other_path);
/* Keeps the first failure in *first_rc and err. */
void cleanup_note(int *first_rc, int rc, const struct err *why, struct err *err);

#endif
