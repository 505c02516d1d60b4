/* Forward declarations for the kubelet's headers, so that none of them exposes a pod or the node.
 */
#ifndef NODE_TYPES_H
#define NODE_TYPES_H

#include "lib/base/arena.h"
#include "lib/codec/json.h"
#include "lib/loop/loop.h"
#include "lib/port/runtime.h"

enum { CONTAINER_ID_TEXT = 65, UID_TEXT = 64 };

struct cache;
struct container;
struct instance;
struct node;
struct object;
struct pod;

/* The node's managers (context.h). Each is defined by its module alone. */
struct actions;
struct cri;
struct disks;
struct events;
struct eviction;
struct hostports;
struct image_gc;
struct layer_server;
struct machine_sampler;
struct network;
struct node_images;
struct topology;
struct plugins;
struct policies;
struct pulls;
struct registration;
struct routes;
struct server;
struct sources;
struct op_metrics;
struct qos_cgroups;
struct volume_manager;

/* One sync of a pod: its decoded object, in an arena that lives as long as the sync. */
struct step {
    struct pod *pod;
    struct arena *a;
    const struct json *tree, *spec;
    struct container_specs *containers; /* an index of `spec`, or NULL */
};

struct usage_reading { /* a sample of cumulative CPU time */
    int64_t at_ns, cpu_ns;
};

#endif
