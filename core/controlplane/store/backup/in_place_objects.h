/*
 * What a restore in place makes of an object in the backup and the current one of that name.
 *
 * The backup says what is wanted, and the current state says what exists: processes, data and keys.
 * So objects that stand for those stay, and the controllers then work towards the restored specs.
 *
 *  1. The object of a pod that may be running is never dropped or replaced.
 *  2. A pod continues if the backup has it or its workload. Others terminate gracefully.
 *  3. No volume is erased: one that could lose its claim is retained. No claim of a pod that
 *     continues begins to terminate.
 *  4. No CA bundle and no token of a Secret comes from the backup.
 */
#ifndef STORE_BACKUP_IN_PLACE_OBJECTS_H
#define STORE_BACKUP_IN_PLACE_OBJECTS_H

#include "controlplane/store/backup/in_place.h"

#define IN_PLACE_NAMESPACES "/core/namespaces/"
#define IN_PLACE_NODES      "/core/nodes/"
#define IN_PLACE_PODS       "/core/pods/"
#define IN_PLACE_CLAIMS     "/core/persistentvolumeclaims/"
#define IN_PLACE_CRON_JOBS  "/batch/cronjobs/"

/* One of the two may be NULL. Returns one of them, edited, or NULL for no object. All but the one
 * for volumes are called only if there is a current state. */
typedef struct json *in_place_merge_fn(struct in_place_merge *m, struct json *backup,
                                       struct json *current);

/* in_place_workloads.c */
in_place_merge_fn in_place_merge_pod, in_place_merge_namespace, in_place_merge_replica_set,
    in_place_merge_job, in_place_merge_cron_job, in_place_merge_budget, in_place_merge_endpoints,
    in_place_merge_resource_claim;
/* Gives each owner reference of a current object the UID that the owner has in the backup. */
void in_place_follow_owners(struct in_place_merge *m, struct json *object);

/* in_place_volumes.c */
in_place_merge_fn in_place_merge_claim, in_place_merge_volume;
/* Marks the pod's claims as needed. False, and none is marked: one gets another volume. */
bool in_place_keep_claims(struct in_place_merge *m, const struct json *pod);

/* in_place_credentials.c. The predicates select the backup's values that are merged. */
in_place_merge_fn in_place_merge_token, in_place_merge_account;
bool in_place_may_be_token(struct str key, struct str value);
bool in_place_is_ca_bundle(struct str key, struct str value);

/* ---- for these functions; a failure is left in m->rc or in an arena ---- */

/* namespace: "" for none. */
struct str in_place_key(struct in_place_merge *m, const char *prefix, const char *namespace,
                        const char *name);
struct str in_place_key_of(struct in_place_merge *m, const char *prefix, const struct json *object);
/* NULL if there is none. For what a restore keeps, such as Nodes, both return the current one. */
struct json *in_place_backup(struct in_place_merge *m, struct str key);
struct json *in_place_current(struct in_place_merge *m, struct str key);
bool in_place_has_current_state(const struct in_place_merge *m);

/* Adds the key to m->needed. */
void in_place_need(struct in_place_merge *m, struct str key);
/* Adds a line to m->objects, unless it is there. */
void in_place_report(struct in_place_merge *m, const char *kind, const struct json *object,
                     const char *outcome);

const char *in_place_namespace_of(const struct json *object);
bool in_place_is_deleting(const struct json *object);
/* Whether it is being deleted, or its namespace is in the backup. */
bool in_place_is_doomed(struct in_place_merge *m, const struct json *object);
/* Whether both exist and agree at that path. */
bool in_place_same(const struct json *a, const struct json *b, const char *path);
const struct json *in_place_controller_of(const struct json *object); /* its reference, or NULL */
/* Removes the member if `from` lacks it. parent: NULL for a member of the objects themselves. */
void in_place_copy(struct in_place_merge *m, struct json *to, const struct json *from,
                   const char *parent, const char *name);

#endif
