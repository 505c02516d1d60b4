/*
 * What the files of the controller "local-volumes" share.
 *
 *   local.c                claims, and the volumes of one node
 *   replica_place.c        the nodes, port and size of a replicated volume
 *   replica_objects.c      its record, Secret and PersistentVolume as objects
 *   replica_controller.c   reconciles a record; replica_policy.h decides for it
 *   replica_pods.c         the pods of its claim
 *   replica_watch.c        which change concerns which record
 */
#ifndef CTL_VOLUMES_LOCAL_INT_H
#define CTL_VOLUMES_LOCAL_INT_H

#include "controlplane/controllers/ctl_int.h"
#include "controlplane/controllers/volumes/local_ledger.h"
#include "controlplane/controllers/volumes/replica_policy.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"

/* In place of a namespace: the keys of Nodes. */
#define REPLICA_NODE_KEYS    "@"
#define REPLICA_SECRETS_PATH "/api/v1/namespaces/" REPLICATED_SECRET_NAMESPACE "/secrets"
/* Of records and their Secrets. It is also the type of those. */
#define REPLICA_FINALIZER STORAGE_REPLICATED
#define LOCAL_ANY_NODE    ""

enum { LOCAL_GATHER_MS = 1000 };

struct locals {
    struct ctl_unit unit;
    struct cache *claims, *volumes, *nodes, *classes, *pods;
    struct cache *records; /* with the indexes "node", "claim" and "port" */
    struct cache *secrets; /* of the records; NULL until there is one */
    struct cache_listener *secrets_listener;
    struct map told;
    struct local_ledger ledger;
    struct map waiting;  /* key -> the name of the node that it waits for */
    struct map memories; /* name of a record -> struct replica_memory */
};

/* A system disk, or a data disk that is ready. */
struct local_pool {
    struct storage_disk disk; /* its id is empty for the system disk */
    int64_t given;
};

/* One claim or volume being looked at, and its node. */
struct local_task {
    struct locals *u;
    struct arena *a;
    struct plan *p;
    const char *key;
    const char *node;
    const struct json *object; /* the Node; NULL: there is none any more */
    const struct json *data_disks, *capacities;
    const struct json *source; /* of a clone: the volume that it copies */
    struct local_pool pool;
    int64_t port; /* of a record that is being created */
};

/* ---- local.c ---- */
void local_read_node(struct local_task *d, const char *name);
/* They set d->pool. NULL: that data disk is not ready. */
const struct local_pool *local_pool_of(struct local_task *d, struct str id);
const struct local_pool *local_pool_named(struct local_task *d, struct str name);
int64_t local_left_in(const struct local_pool *pool);
/* Takes bytes of d->pool until the caches show the volume with volume_bytes there. */
void local_promise(struct local_task *d, const char *volume, int64_t bytes, int64_t volume_bytes);
/* The key is reconciled again when that node changes, or any has more room. */
void local_wait_for_node(struct local_task *d, const char *name);
/* node NULL: whichever they wait for. */
void local_enqueue_waiting(struct locals *u, const char *node, int64_t delay_ms);
void local_tell(struct local_task *d, const struct json *about, const char *type,
                const char *reason, const char *message);
const char *local_amount(struct local_task *d, int64_t bytes);
/* An empty value removes it. True: the volume has changed. */
bool local_annotate(struct local_task *d, struct json *volume, const char *key, struct str value);
bool local_remove_finalizer(struct json *object, const char *finalizer);
bool local_is_encrypted(const struct local_task *d, const struct json *claim,
                        const struct json *class);
/* node: its object, or NULL. */
void local_add_affinity(struct arena *a, struct json *affinity, const char *name,
                        const struct json *node);
/* On d->pool. */
struct json *local_new_volume(struct local_task *d, const struct json *claim,
                              const struct json *class, const char *name);
void local_create_volume(struct local_task *d, const struct json *claim, const struct json *volume);

/* ---- replica_place.c; these change d's node ---- */
/* d->pool is that of the first primary, and has room unless the record exists. */
void replica_provision(struct local_task *d, const struct json *claim, const struct json *class,
                       const char *name);
/* For a volume that has lost its record. */
void replica_recreate(struct local_task *d, const struct json *volume);
/* Gives `node` another peer than it has in the record. class may be NULL. Returns why there is
 * none, or NULL. */
const char *replica_choose_peer(struct local_task *d, struct json *record, const struct json *class,
                                const char *node);
/* Makes d->pool the place of node's peer. */
void replica_set_peer(struct local_task *d, struct json *record, const char *node);
/* Raises spec.deviceBytes. Returns why it cannot, or NULL. */
const char *replica_grow(struct local_task *d, struct json *record, int64_t device_bytes);
bool replica_pod_fits(const struct json *pod, const struct json *node);

/* ---- replica_objects.c ---- */
struct json *replica_new_record(struct arena *a, const char *name);
void replica_set_claim(struct arena *a, struct json *record, struct str namespace, struct str name);
void replica_add_finalizer(struct arena *a, struct json *object, const char *finalizer);
const char *replica_record_path(struct arena *a, const char *name, const char *subresource);
void replica_create_secret(struct local_task *d, const char *name);
/* NULL: there is none, or u->secrets is not synced. */
const struct object *replica_secret(struct local_task *d, const char *name);
/* Removes the Secret's finalizer. */
void replica_release_secret(struct local_task *d, const char *name, bool delete);
/* Sets the volume's label, node affinity and placement. */
void replica_describe_volume(struct local_task *d, struct json *volume, const struct json *record);

/* ---- replica_controller.c ---- */
/* volume: the replicated PersistentVolume of that name, or NULL. */
void replica_reconcile(struct local_task *d, const char *name, struct json *volume);
void replica_reconcile_node(struct local_task *d, const char *name);
/* Whether its file system has the size that the volume states. */
bool replica_is_expanded(struct local_task *d, const struct json *volume);

/* ---- replica_pods.c ---- */
/* Fills f->pods for the claim, which may be NULL. The rest of f is complete. */
void replica_read_pods(struct local_task *d, const struct json *claim, struct replica_facts *f);
/* Performs their actions. */
void replica_delete_pods(struct local_task *d, const struct replica_facts *f);

/* ---- replica_watch.c ---- */
int replica_start(struct locals *u) MUST_CHECK;
void replica_done(struct locals *u);
/* Starts u->secrets if need be. */
bool replica_knows_secrets(struct local_task *d);
void replica_claim_changed(struct locals *u, const struct object *claim);
/* was and is may be NULL. */
void replica_node_changed(struct locals *u, const char *name, const struct json *was,
                          const struct json *is);

#endif
