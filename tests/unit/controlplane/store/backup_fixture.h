/* A store with some values, and its backup in memory. */
#ifndef TESTS_UNIT_STORE_BACKUP_FIXTURE_H
#define TESTS_UNIT_STORE_BACKUP_FIXTURE_H

#include "sim_node.h"
#include "controlplane/store/backup/backup.h"

struct backup_bytes {
    struct str bytes; /* what is read */
    struct backup_source source;
};

void backup_source_init(struct backup_bytes *b, struct str bytes);
/* The whole backup of the node's store, appended. seal may be NULL. */
void backup_write_all(struct sim_node *n, const struct backup_seal *seal, struct buf *out);
/* Of "a passphrase", with few rounds; keys (PEM) go to keys_out, which the seal borrows. */
void backup_seal_make(struct backup_seal *seal, struct str pem, struct buf *keys_out);
/* Reads what are "KEY=VALUE@CREATE/MOD/VERSION" lines of all values, in order; 0 or the error. */
int backup_read_lines(struct str bytes, struct str passphrase, struct buf *ret_lines, struct buf *ret_keys,
                      struct backup_info *ret_info, struct err *err);
/* The same lines of what is in the store now. */
void backup_store_lines(struct store *s, struct buf *out);

#endif
