/*
 * What `control` does for a restore in place (controlplane/store/backup/in_place.h). It restarts
 * when the state has been replaced, so that no cache or controller outlives it. It discards what a
 * client has staged and abandoned. And it performs an order from the rescue port
 * (controlplane/backup/restore_order.h), in a process that does nothing else; after a power cut,
 * the next one repeats that.
 */
#ifndef BACKUP_RESTORING_H
#define BACKUP_RESTORING_H

#include "controlplane/backup/backups.h"
#include "lib/ipc/role_env.h"

struct restoring {
    struct role_env *env;
    int dir_fd;
    struct store *store;
    struct backups *backups;
    struct arena arena;
    struct json *order; /* a committed one; NULL: none */
    bool started;
    int64_t now_s;
    struct loop_timer stop, idle;
    struct err failure; /* for the process to exit with */
};

void restoring_init(struct restoring *r, struct role_env *env);
void restoring_done(struct restoring *r);
/* Reads the order. dir_fd: the store's directory; borrowed. Fails if there is none although a
 * corrupt store was set aside for one, since an empty cluster would start. */
int restoring_open(struct restoring *r, int dir_fd, struct err *err) MUST_CHECK;
/* The store cannot be opened: if there is an order, the next process finds an empty store.
 * The order fails instead if the cluster has, or may have, other members. */
void restoring_set_aside(struct restoring *r);
/* Performs the order, and restarts the role. Further calls do nothing. backups has its keys. */
void restoring_run(struct restoring *r, struct store *store, struct backups *backups);
/* Without an order, once the API runs. */
int restoring_serve(struct restoring *r, struct store *store) MUST_CHECK;

#endif
