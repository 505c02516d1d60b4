/*
 * Files that hold a private key or a Secret value. Every such file is read, written and removed
 * here (docs/security/encryption-at-rest.md).
 *
 * A process that was given the node's disk key writes them encrypted. Any other process, such as
 * one on a machine without a TPM, writes exactly the content. Both forms are read. The key belongs
 * to the process, like its user: core/cmd/main installs it before a role runs, so callers pass
 * none.
 *
 * Encrypted: the line "keelson-sealed-1 SCOPE", then a nonce, the content under AES-256-GCM, and
 * the tag. The line is authenticated; the name is not, so a file may be renamed. The key is the
 * HMAC-SHA-256 of the line under the disk key, so a process cannot read the files of another scope.
 */
#ifndef PORT_SECRET_FILE_H
#define PORT_SECRET_FILE_H

#include "lib/port/crypto.h"

enum { SECRET_FILE_MAX_BYTES = 2 * 1024 * 1024, DISK_KEY_BYTES = AEAD_KEY_BYTES };

/* As file_read. -E_PERM: it is encrypted, and this process has no key for it. -E_CORRUPT: it is
 * damaged or from another node. Neither means that the file is absent: do not replace it. */
int secret_file_read(int at_fd, const char *path, char *buffer, size_t size, size_t *ret_n,
                     struct err *err) MUST_CHECK;
/* Replaces the file atomically, with mode 0600, and overwrites its previous content. Use this, and
 * not a rename, to replace one. PATH.new is its temporary name. */
int secret_file_write(int at_fd, const char *path, struct str content, struct err *err) MUST_CHECK;
/* Overwrites and removes the file, durably. 0 if there is none. */
int secret_file_remove(int at_fd, const char *path, struct err *err) MUST_CHECK;
/* Whether a file with this content is one, whatever its name: it has a PEM private key. */
bool secret_file_holds_key(struct str content);

/* ---- for the start of a process ---- */

/* From now on files are written encrypted, for `scope`, a role's name. The process keeps only the
 * key of that scope. disk_key NULL: forgets the key. -E_NOMEM. */
int secret_file_set_key(const uint8_t disk_key[DISK_KEY_BYTES], const char *scope) MUST_CHECK;
/* The same with the disk key in a file in memory, which stays open. fd -1: forgets the key. */
int secret_file_load_key(int fd, const char *scope, struct err *err) MUST_CHECK;
/* Whether this process writes encrypted files. */
bool secret_file_has_key(void);
/* A key for files that are too large for this module. The process must have a key. -E_NOMEM. */
int secret_file_derive_key(struct str purpose, uint8_t ret_key[SHA256_BYTES]) MUST_CHECK;
/*
 * Goes through the files directly in a directory. Erases what an interrupted write has left, and,
 * if the process has a key, encrypts each file that holds a PEM private key or is named in `names`
 * (NULL-terminated, or NULL). Safe to repeat after a power cut.
 */
int secret_file_migrate(int dir_fd, const char *const *names, struct err *err) MUST_CHECK;

typedef void secret_file_list_fn(void *ctx, const char *name, bool encrypted);
/* Calls fn for the encrypted files directly in a directory, and for those that secret_file_migrate
 * would encrypt. Needs no key. A directory that is missing has none. */
int secret_file_list(int at_fd, const char *dir, const char *const *names, secret_file_list_fn *fn,
                     void *ctx, struct err *err) MUST_CHECK;

#endif
