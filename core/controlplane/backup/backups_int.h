/* What backups.c (life cycle and jobs) and reconcile.c (decisions and status) share. */
#ifndef BACKUP_BACKUPS_INT_H
#define BACKUP_BACKUPS_INT_H

#include "controlplane/api/machine/backups.h"
#include "controlplane/backup/backups.h"
#include "controlplane/backup/copy.h"
#include "kube/client/controller.h"
#include "lib/base/backoff.h"
#include "lib/base/map.h"

enum { BACKUPS_CHECK_MS = 30 * 1000, BACKUP_NAME_BYTES = 64 };

struct backup_failure { /* zeros: there is none */
    struct err why;
    struct backoff backoff;
    int64_t retry_ms;
};

/* What this member remembers of one Backup. Times are monotonic. */
struct backup_state {
    struct backup_failure write, copy;
    int64_t current_until_ms; /* this replica was confirmed to be current, so it may write */
    int64_t copies_until_ms;  /* the leader waits for copies of a new file; 0: it does not */
    int64_t volumes_until_ms; /* a due file waits for volume_backups_are_ready; 0: it does not */
    int64_t prune_ms;         /* not before, so that a holder that disagrees causes no flood */
};

/* One job runs at a time, and its end enqueues the Backups again. */
struct backups {
    struct loop *loop;
    struct backup_dir *dir;
    struct backups_options o;
    struct api_backup_files files;
    struct loop_timer begin, check;
    struct client client;
    struct cache *cache;
    struct cache_listener *listener;
    struct controller *controller;
    struct uploads *uploads;
    struct volume_backups *volumes;
    struct map states;           /* by the Backup's name */
    struct asked *asked;         /* a request to keys or the store; or NULL */
    char job[BACKUP_NAME_BYTES]; /* the Backup whose file is being written or copied, or "" */
    struct backup_dir_order order;
    struct backup_copy *copy; /* NULL: the job is no copy */
    struct buf keys;          /* encrypted, for the file that is being written */
    bool loaded, has_passphrase, has_key, check_due;
    uint64_t disk_bytes;
    int64_t opened_ms; /* monotonic */
};

bool backups_busy(const struct backups *b);
/* The jobs. Their results arrive in the Backup's state. */
void backups_confirm(struct backups *b, const struct backup_dir_order *order);
void backups_write(struct backups *b, const struct backup_dir_order *order, bool plain);
void backups_copy(struct backups *b, const struct backup_dir_order *order,
                  const struct backup_entry *entry);
int backups_remove(struct backups *b, const struct backup_file *file) MUST_CHECK;

int backups_reconcile(struct backups *b, const char *name, struct plan *p) MUST_CHECK;

#endif
