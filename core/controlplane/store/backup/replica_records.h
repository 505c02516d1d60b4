/*
 * The record of a replicated volume describes its disks as they are now, so a store that goes back
 * in time must not bring back an old one (replica_object_forget of kube/volume/replica_record.h).
 */
#ifndef STORE_BACKUP_REPLICA_RECORDS_H
#define STORE_BACKUP_REPLICA_RECORDS_H

#include "controlplane/store/store.h"
#include "lib/base/arena.h"

#define REPLICA_RECORDS_KEY "/machine.keelson.dev/replicatedvolumes/"

/* A stored record without what it knows of its copies. Out of memory: a->failed. */
struct str replica_records_forget_value(struct arena *a, struct str value);
/* Does that to each record of a store that is being opened. They get the revision, so that no
 * node's write of an earlier version succeeds. */
int replica_records_forget(struct store *s, int64_t revision, struct err *err) MUST_CHECK;

#endif
