/*
 * Writes the files that Backup objects (machine.keelson.dev) ask for: at the times of their schedule, or one
 * when the object is made; keeps the newest `keep`, and removes them with their object.
 *
 * A file is written once, by the leader or, if that fails, by another member. The status records it (record.h),
 * and the other members copy it (copy.h). The leader uploads it if the Backup names a bucket (uploads.h).
 */
#ifndef BACKUP_BACKUPS_H
#define BACKUP_BACKUPS_H

#include "controlplane/api/api.h"
#include "controlplane/keys/keys_client.h"
#include "lib/port/disk.h"

struct backups;
struct backup_dir;
struct peers;
struct url_client;

/* The files lie in a directory of their own below the one that dir_fd is. */
int backups_open(struct loop *loop, int dir_fd, struct backups **ret_backups, struct err *err) MUST_CHECK;
const struct api_backup_files *backups_files(struct backups *b); /* for api_backups */
const struct backup_dir *backups_dir(const struct backups *b);
/* Whenever keys reports; first before backups_start, when it lists the files and blocks for a moment. */
int backups_set_keys(struct backups *b, const struct keys_info *info, struct err *err) MUST_CHECK;
void backups_encrypt(struct backups *b);      /* see sealed_backups_migrate */
void backups_free(struct backups *b);         /* accepts NULL, as all below */

struct backups_options { /* what outlives backups_stop */
    struct store *store;
    struct api *api;
    struct keys_client *keys;
    const char *node_name;
    struct peers *peers; /* outlives backups_free. NULL: an external etcd, and so no default Backup */
    int (*url_client)(void *ctx, struct url_client **ret_client, struct err *err); /* see uploads.h */
    void *ctx;
};
void backups_start(struct backups *b, const struct backups_options *o);
void backups_stop(struct backups *b);
/* Before backups_start, and after backups_set_keys: writes the store's state as the file of a Backup
 * with encryptAtRest that was created at time_s. done is called once, unless this fails. */
int backups_write_state(struct backups *b, struct store *store, struct str cluster, struct str backup, int64_t time_s,
                        void (*done)(void *ctx, int rc, const struct err *err), void *ctx) MUST_CHECK;
void backups_look(struct backups *b); /* another replica is now the leader */

#endif
