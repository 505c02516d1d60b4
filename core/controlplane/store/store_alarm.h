/*
 * Says in time that the store's quota of memory (store_options.quota_bytes) will be reached: in the log
 * and as an Event of the leader's Node, from 80 % on, and again when it is reached, and when all is well
 * again. The message names the largest holder (shares.h) and the largest resources.
 * A full disk and a failed compaction of an external etcd are Events too.
 */
#ifndef STORE_STORE_ALARM_H
#define STORE_STORE_ALARM_H

#include "kube/client/client.h"
#include "controlplane/store/store.h"

struct store_alarm;

/* Gets the current message about the quota; NULL: there is none, or the alarm is being freed. */
typedef void store_alarm_fn(void *ctx, bool reached, const char *message);

/* Store, name and client outlive it. */
int store_alarm_new(struct store *store, const char *node_name, struct client *client, store_alarm_fn *report,
                    void *ctx, struct store_alarm **ret_alarm) MUST_CHECK;
void store_alarm_free(struct store_alarm *a); /* accepts NULL */

#endif
