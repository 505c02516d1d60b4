/*
 * Says in time that the store's quota of memory (store_options.quota_bytes) will be reached: in the log
 * and as an Event of the leader's Node, from 80 % on, and again when it is reached, and when all is well
 * again. At the quota itself no Event can be added any more; `kubectl get componentstatuses` still tells.
 * A full disk and a failed compaction of an external etcd are Events too.
 */
#ifndef STORE_STORE_ALARM_H
#define STORE_STORE_ALARM_H

#include "client/client.h"
#include "store/store.h"

struct store_alarm;

/* Store, name and client outlive it. */
int store_alarm_new(struct store *store, const char *node_name, struct client *client,
                    struct store_alarm **ret_alarm) MUST_CHECK;
void store_alarm_free(struct store_alarm *a); /* accepts NULL */

#endif
