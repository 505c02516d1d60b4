/* A backup on the workstation. */
#ifndef CLI_BACKUP_FILE_H
#define CLI_BACKUP_FILE_H

#include "store/backup/backup.h"

/* The `read` of a backup_source whose ctx points to a file descriptor. */
int backup_file_read_at(void *ctx, uint64_t at, void *p, size_t n, size_t *ret_n) MUST_CHECK;
/* Reads and verifies all of it; errors as for backup_read. */
int backup_file_verify(int fd, const char *name, struct str passphrase,
                       struct backup_info *ret_info, struct err *err) MUST_CHECK;

#endif
