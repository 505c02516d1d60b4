/* A backup on the workstation. */
#ifndef CLI_BACKUP_FILE_H
#define CLI_BACKUP_FILE_H

#include "controlplane/store/backup/backup.h"

/* Valid while *fd is open. name: for messages. */
struct backup_source backup_file_source(int *fd, const char *name);
/* Reads and verifies all of it; errors as for backup_read. */
int backup_file_verify(int fd, const char *name, struct str passphrase,
                       struct backup_info *ret_info, struct err *err) MUST_CHECK;

#endif
