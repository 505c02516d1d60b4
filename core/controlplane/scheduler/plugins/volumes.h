/* What VolumeBinding remembers between pods, and how it has claims bound for one (volume_wait.c). */
#ifndef SCHED_PLUGINS_VOLUMES_H
#define SCHED_PLUGINS_VOLUMES_H

#include "controlplane/scheduler/plugins/csi_capacity.h"
#include "kube/volume/data_disks.h"
#include "kube/volume/replicated.h"
#include "kube/volume/storage.h"

struct volume_binding {
    struct sched_host *host;
    struct cache *claims, *volumes, *classes, *pods;
    struct cache_listener *listeners[3], *records_listener;
    struct map given; /* "NODE/DISK-ID" -> int64_t: bytes of that disk that volumes there have */
    struct map taken; /* volumes that a pod on its way will have */
    struct selector_index waits; /* under their node, and under the key of each of their claims */
    struct csi_capacity csi_capacity;
    uint64_t generation;  /* goes up with changes that are not of single nodes */
};

int volume_binding_start(struct sched_host *host, const struct json *args, void **ret_self, struct err *err) MUST_CHECK;
void volume_binding_stop(void *self);
/* Bytes of a node's disk that are given, and promised to pods on their way. disk_id: of a data disk, or empty. */
int64_t volumes_given(const struct volume_binding *b, const char *node, struct str disk_id);
/* The node of a pod on its way for which a claim ("NAMESPACE/NAME") is being bound, or NULL. */
const char *volumes_promised(const struct volume_binding *b, const char *key);

/* The claim behind an entry of a pod's spec.volumes, or "". NULL: out of memory. */
const char *volumes_claim_name(struct arena *a, const char *pod, const struct json *volume);

/* Calls fn with the nodes that a volume's affinity names. True: no other reaches it. */
bool volume_hosts(struct sched_state *s, const struct json *volume, selector_index_fn *fn, void *ctx);

/* ---- claims of one pod that are being bound ---- */
struct volume_wait;
struct volume_wait *volume_wait_new(struct sched_part *p, const char *node);
/* A claim gets this volume, or (NULL) its provisioner is told the node. local_size: bytes that this will
 * take of the node's disk with that ID. */
int volume_wait_add(struct volume_wait *w, const char *key, const struct json *claim, const struct json *volume,
                    int64_t local_size, struct str disk_id) MUST_CHECK;
/* A claim that is being bound for another pod is waited for. */
int volume_wait_join(struct volume_wait *w, const char *key) MUST_CHECK;
/* Writes, and waits until the binder has bound them all. done is called once, unless freed before. */
void volume_wait_start(struct volume_wait *w, void (*done)(void *ctx, int rc, const char *message), void *ctx);
void volume_wait_free(struct volume_wait *w); /* NULL is fine */

#endif
