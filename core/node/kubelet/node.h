/*
 * The kubelet without rights: registers the node, watches the pods bound to it and makes them so
 * through port/runtime.h, reports their status, serves port 10250 (logs, exec, attach,
 * port-forward) to the API server.
 *
 *   API (client/) --pods--> pods.c --steps--> pod.c, container.c --calls--> runtime (root)
 *                    <-- status.c, events.c          <-- exits, state
 *
 * One loop, no threads, no blocking call. Pods survive a restart of this role: what runs is read
 * back from the runtime before the first decision is made.
 */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include "kube/client/client.h"
#include "lib/port/machine_operation.h"
#include "lib/port/net_prefix.h"
#include "lib/port/runtime.h"
#include "lib/port/shutdown.h"
#include "lib/port/tls.h"
#include "lib/net/resolve.h"

enum { NODE_MAX_ADDRS = 16, NODE_MAX_RESOLVERS = 4 };

struct object;
struct offline;
struct pool_notes;
struct rules_host_port;
struct silent_nodes;

enum node_mark { NODE_READY, NODE_FIRST_POD, NODE_MARKS };

struct node_path_limits { /* why a path is not checked */
    bool behind_nat, dns_replaced;
};

struct node_options {
    struct loop *loop;
    struct net net;          /* probes, and connections accepted on listen_fd */
    struct client *client;   /* of the API; outlives the node */
    struct offline *offline; /* client/offline.h; outlives the node; or NULL */
    const char *ignored_settings; /* keys that were taken out of it, and why; likewise */
    const char *disk_id;     /* join/disk_id.h; outlives the node; or NULL or "" */
    struct runtime *runtime; /* outlives the node */
    struct machine_operations operations; /* for the kubelet's port */
    struct pool_notes *pool_notes; /* outlives the node; or NULL */

    const char *node_name;
    struct net_addr addrs[NODE_MAX_ADDRS]; /* InternalIP addresses, the first is the primary one */
    size_t addr_count;
    struct net_prefix pod_range; /* all nodes' pods; this node's part of it is in its Node object */
    struct net_prefix pod_range6; /* the same; family 0: pods have no IPv6 */
    struct net_addr cluster_dns; /* family 0: pods get the machine's resolvers */
    const char *cluster_domain;  /* "cluster.local" */
    struct net_addr resolvers[NODE_MAX_RESOLVERS]; /* the machine's own, for dnsPolicy Default */
    size_t resolver_count;
    struct resolve_source names; /* for the names of NFS servers */
    const char *search; /* the machine's search domains, space-separated, or "" */

    const struct tls_config *identity; /* as a client of other nodes; outlives the node; or NULL */
    struct tls_context *serving; /* server, TLS_PEER_OPTIONAL, trusting the cluster's CA */
    int listen_fd;               /* listening on port 10250, taken over; -1: no server */
    uint16_t kubelet_port;       /* as reported; 0: 10250 */

    int64_t cpu_milli, memory_bytes, storage_bytes; /* capacity */
    int64_t reserved_cpu_milli, reserved_memory_bytes, reserved_storage_bytes; /* not allocatable to pods */
    unsigned max_pods; /* 0: LIMIT_PODS_PER_NODE */
    const struct json *settings; /* keelson.yaml, checked; outlives the node; or NULL */
    int data_fd; /* a directory on the file system of images and pods; outlives the node */
    const char *data_dir; /* the runtime's, as tools are told it; outlives the node */
    const char *volumes_dir; /* where the runtime makes persistent volumes; NULL: it makes none */
    int64_t pod_processes; /* most of one pod; 0: no bound */
    const char *kernel_version, *os_image, *boot_id, *machine_id, *system_uuid, *version;
    /* Optional; each once: the API has taken a true Ready condition, or the first pod's Running. */
    void (*reached)(void *ctx, enum node_mark mark);
    /* Optional: pods get addresses of this range now, for each family; again when the runtime has restarted. */
    void (*network_made)(void *ctx, const struct net_prefix *range);
    /* Optional: another program has changed the Service rules in the kernel. */
    void (*rules_changed)(void *ctx);
    /* Optional: these ports of the node, all of them, lead to its pods now. Once at least. */
    void (*host_ports)(void *ctx, const struct rules_host_port *ports, size_t count);
    /* Optional: the addresses of all its pods, each as "\nADDRESS NAMESPACE". */
    void (*pod_namespaces)(void *ctx, struct str table);
    /* Optional: whether something is to carry the packets of the UDP tunnel. */
    void (*relay_wanted)(void *ctx, bool wanted);
    struct node_path_limits (*path_limits)(void *ctx); /* optional */
    void (*keys_changed)(void *ctx); /* optional: those of volumes may have, on the disk */
    void (*silent_changed)(void *ctx); /* optional: node_silent_nodes has */
    /* Optional: a reboot or shutdown that could not be stored. It begins after the response. */
    int (*request_power)(void *ctx, bool reboot, bool force, struct err *err);
    void *ctx;
    const struct route_probe *route_probe; /* optional: without it, neither direct routes nor peers are probed */
    bool leaving; /* the machine is being reset: its Node is not created again */
    bool appliance; /* it accepts uploaded releases */
    bool selinux; /* the machine runs with it */
};

struct node;

/* Sets what is reserved, by the capacity and the settings. */
void node_reserve(struct node_options *o);
/* Strings are copied. Starts at once. On failure listen_fd is still the caller's. */
int node_new(const struct node_options *o, struct node **ret_node, struct err *err) MUST_CHECK;
/* Containers go on. The client and the runtime must not call back after this. */
void node_free(struct node *n);
/* Replaces those of the options, for pods that start from now on. search outlives the node. */
void node_set_resolvers(struct node *n, const struct net_addr *resolvers, size_t count, const char *search);
/* Replaces node_options.addrs. False, and nothing changes, if a node IP differs: that takes a new kubelet. The first
 * IPv6 address is one only in a dual-stack cluster. */
bool node_set_addresses(struct node *n, const struct net_addr *addrs, size_t count);

/* All Services, for others in this process who need them. The node's own. */
struct cache *node_services(const struct node *n);
struct cache *node_self(const struct node *n); /* the same for its own Node */
const struct silent_nodes *node_silent_nodes(const struct node *n); /* always current, and kept until node_free */

/* The machine is going down: network and CSI volumes are unmounted, and no new pods taken. graceful: all pods are
 * terminated and become Failed. done gets the options' ctx, within shutdown_limit_ms (port/shutdown.h). A further
 * call replaces `done`, also if that has run, and can only shorten the time. */
void node_shut_down(struct node *n, bool graceful, void (*done)(void *ctx));
/* A graceful shutdown that nobody is timing yet: pods get up to SHUTDOWN_PLANNED_MS, unless a call has `hurry`. Call it
 * until it returns true, which `done` announces. Meanwhile `waiting`, which may be NULL, says what takes the time. */
bool node_terminate_pods(struct node *n, bool hurry, void (*done)(void *ctx), struct err *waiting);
/* The same stages, but the pods keep their status, and their containers run again after the next boot. It takes over from
 * a shutdown that is under way. Call it until it returns SUSPEND_DONE, which takes at most the least `within_ms`. */
enum suspend_progress node_suspend_pods(struct node *n, struct suspend_request request, struct err *waiting);
bool node_is_shutting_down(const struct node *n);
/* Of the stages in `pods.shutdown_grace_period_by_pod_priority`. 0: there are none. */
int64_t node_shutdown_ms(const struct node *n);
/* The kernel has lost the route to this range, or this address; NULL: perhaps any. */
void node_routes_lost(struct node *n, const struct net_prefix *range);

/* An event on the Node. */
void node_event(struct node *n, bool warning, const char *reason, const char *message);
/* For the service proxy: a Warning event on the Service, or on the pod that has this address. */
void node_service_rejected(void *node, const struct object *service, const char *message);
void node_host_port_rejected(void *node, const struct net_addr *pod, const char *message);

/* Keeps one image from garbage collection, in the place of the last; NULL or "": none. */
void node_hold_image(struct node *n, const char *image_id);
/* Whether the cluster has CertificateRevocations: see node/server/revocations.h. */
void node_revocations_announce(struct node *n, bool announced);
/* Runs the pod of node/probe_pod.h. Call it until it returns 0, which it then does until node_probe_pod_stop;
 * meanwhile err says what fails. -E_NOT_FOUND: the pod cannot look up the API's Service. -E_UNAVAILABLE: it cannot
 * connect to it. */
int node_probe_pod_start(struct node *n, struct err *err) MUST_CHECK;
void node_probe_pod_stop(struct node *n);
/* For trials. 0 if the path of this name (health/paths.h) has worked since that time of the loop, is not checked, or
 * leads to a peer that is down. -E_AGAIN: it is being checked now. -E_UNAVAILABLE: it fails. */
int node_check_path(struct node *n, const char *name, int64_t since_ms, struct err *err) MUST_CHECK;

struct node_counts {
    unsigned pods, running;
    bool registered;   /* the Node object is there and the last heartbeat was accepted */
    bool runtime_up;
};
void node_count(const struct node *n, struct node_counts *ret_counts);

#endif
