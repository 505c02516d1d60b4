/*
 * The key that encrypts backups at rest on this node (controlplane/backup/sealed_backups.h). Its
 * file lies beside the key that wraps the store's, so a copy of the store's directory reveals no
 * backup, and a TPM protects it like any private key. It never leaves the node.
 */
#ifndef KEYS_BACKUP_KEY_H
#define KEYS_BACKUP_KEY_H

#include "lib/port/crypto.h"

#define BACKUP_KEY_FILE "backup.key"

/* Creates the file if there is none. Errors as for secret_file_read and secret_file_write. */
int backup_key_open(int dir_fd, uint8_t ret_key[SHA256_BYTES], struct err *err) MUST_CHECK;
/* From the content of that file. False: it is damaged. */
bool backup_key_parse(struct str content, uint8_t ret_key[SHA256_BYTES]);

#endif
