/*
 * The dependencies that the kubelet's modules share: options, event loop, API client, runtime,
 * informer caches, and an opaque handle for each manager. node.c sets them; other modules only read
 * them, and keep their own state behind their handle.
 */
#ifndef NODE_CONTEXT_H
#define NODE_CONTEXT_H

#include "kube/client/cache.h"
#include "kube/client/offline.h"
#include "lib/base/map.h"
#include "lib/port/machine_layout.h"
#include "node/kubelet/node.h"
#include "node/kubelet/types.h"

struct node {
    struct node_options o;
    struct loop *loop;
    struct client *client;
    struct runtime *runtime;
    struct cache *pods_cache, *services, *self;
    struct map pods; /* uid -> struct pod; changed only through pods.h */
    struct machine_memory memory;
    int64_t pids;      /* the machine's limit */
    int64_t started_s; /* since the epoch */

    struct actions *actions;
    struct cloud *cloud; /* NULL: there is no external cloud provider */
    struct cri *cri;     /* NULL until its socket is open */
    struct deleted_volumes *deleted_volumes;
    struct disks *disks;
    struct events *events;
    struct eviction *eviction;
    struct hostports *hostports;
    struct image_gc *image_gc;
    struct node_images *images;
    struct layer_server *layer_server; /* NULL: layers are not shared */
    struct machine_sampler *sampler;
    struct network *network;
    struct path_checks *path_checks;
    struct topology *topology;
    struct plugins *plugins;
    struct policies *policies;
    struct pulls *pulls;
    struct registration *registration;
    struct replicas *replicas;
    struct routes *routes;
    struct server *server;
    struct silent_peers *silent_peers;
    struct sources *sources;
    struct op_metrics *op_metrics; /* created on first use */
    struct qos_cgroups *qos_cgroups;
    struct volume_copies *volume_copies;
    struct volume_jobs *volume_jobs;
    struct volume_keys *volume_keys;
    struct volume_manager *volumes;
    struct volume_space *volume_space;
};

/* The runtime's state has been read back since it last connected. */
bool node_recovered(const struct node *n);
/* The same for one pod: static pods do not wait for the API server. */
bool node_pod_recovered(const struct node *n, const char *uid);
bool node_ready(const struct node *n); /* pods of every kind can be started */
/* Its pods are the last known ones, from disk: no API server has listed them yet. */
bool node_is_offline(const struct node *n);
void node_pods_wake(struct node *n);
/* Calls node_options.reached, the first time. */
void node_reached(struct node *n, enum node_mark mark);
int64_t node_now_s(struct node *n);
void node_id_new(char ret_id[CONTAINER_ID_TEXT]);
/* Replaces a string owned through *at; text NULL clears. On lack of memory it becomes NULL. */
void node_text_set(char **at, const char *text);
/* Compact, in the arena; "{}" for NULL. "" when memory ran out, which the arena remembers. */
const char *node_json_text(struct arena *a, const struct json *tree);

#endif
