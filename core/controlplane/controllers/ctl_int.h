/* What the controllers share: their table row, their caches, and small decisions about pods. */
#ifndef CTL_CTL_INT_H
#define CTL_CTL_INT_H

#include "lib/base/map.h"
#include "lib/base/prng.h"
#include "kube/client/controller.h"
#include "kube/client/labels.h"
#include "controlplane/controllers/ctl.h"
#include "lib/loop/activity.h"

enum { CTL_CACHES = 8 };

struct ctl {
    struct client *client;
    int (*client_as)(void *ctx, const char *account, struct client *ret_client);
    int (*grant)(void *ctx, const struct ctl_grant *grant,
                 void (*done)(void *arg, int rc, struct str pem, struct str why), void *arg);
    int (*sign)(void *ctx, const struct json *claims,
                void (*done)(void *arg, int rc, struct str token), void *arg);
    void (*warn)(void *ctx, const char *key, const char *text);
    int (*try_moves)(void *ctx, struct arena *a, const char *const *uids, size_t count,
                     const char **ret_refusals);
    void *client_ctx; /* of all five */
    const struct json *settings;
    const char *node_name;
    const char *account; /* of the controller being started */
    const struct ctl_replicas *replicas;
    struct stored_format format;
    const struct json *disabled; /* link/disable.h */
    struct cache_set *caches;
    struct str ca_pem;
    struct prng prng;
    struct zone_files zones;
    struct client *front;
    struct url_client *http;
    const struct cluster_net *cluster;
    struct net_prefix pod_range, pod_range6;
    struct net_addr api_addrs[CTL_API_ADDRS];
    unsigned pod_block_bits;
    struct list units;
    struct graph *graph; /* of all resources (objects/graph.h), or NULL */
};

/* The cluster's stored format, for format_allows. Without a store, it allows everything. */
static inline uint32_t ctl_format(const struct ctl *c)
{
    return c->format.current ? c->format.current(c->format.ctx) : UINT32_MAX;
}

/* One controller at work. Its file embeds this as the first member. */
struct ctl_unit {
    struct list link;
    struct ctl *ctl;
    const char *name;
    struct client client; /* as whom it acts */
    bool owns_client;
    struct controller *controller;
    struct cache_listener *listeners[CTL_CACHES];
    size_t listener_count;
    void (*done)(struct ctl_unit *u); /* frees what the unit added; may be NULL */
};

/* A unit with its controller. size: of the embedding struct. */
int ctl_unit_new(struct ctl *c, size_t size, const char *name, controller_reconcile_fn *reconcile,
                 struct ctl_unit **ret_unit) MUST_CHECK;
/* The shared cache of a path; the controller waits for it to sync. */
int ctl_unit_cache(struct ctl_unit *u, const char *path, struct cache **ret_cache) MUST_CHECK;
/* As ctl_unit_cache, and changes are told to fn. */
int ctl_unit_listen(struct ctl_unit *u, const char *path,
                    void (*changed)(void *unit, struct object *old, struct object *new),
                    struct cache **ret_cache) MUST_CHECK;
/* A `changed` that enqueues the object itself. */
void ctl_enqueue_self(void *unit, struct object *old, struct object *new);

/* Index function: metadata.uid. */
void ctl_index_uid(const struct json *tree, void (*emit)(void *, const char *), void *arg);

/* Index function: spec.nodeName, of what is bound. Under the name "node" on the cache of pods. */
void ctl_index_pod_node(const struct json *tree, void (*emit)(void *, const char *), void *arg);

/* One start function a controller. */
typedef int ctl_start_fn(struct ctl *c);
ctl_start_fn replicaset_start, replication_controller_start, deployment_start, endpoints_start,
    endpointslice_start, serviceaccount_start, namespace_start, garbage_start, node_lifecycle_start, root_ca_start,
    aggregation_start, certificates_start, token_cleaner_start, token_signer_start,
    account_secrets_start, resource_quota_start, pvc_protection_start, pv_protection_start,
    vac_protection_start, service_cidr_start, members_start, node_ipam_start,
    taint_eviction_start, pod_gc_start, disruption_start, volume_binder_start, local_volumes_start, ephemeral_volumes_start;
ctl_start_fn machine_reset_start, node_rename_start, stale_disruption_start;
ctl_start_fn attach_detach_start, revocation_notice_start;
ctl_start_fn address_groups_start, load_balancer_start, load_balancer_withdraw_start, routing_start;
ctl_start_fn dns_endpoints_start;
ctl_start_fn statefulset_start, daemonset_start, mirroring_start, storage_migration_start, pod_certificate_cleaner_start;
ctl_start_fn configuration_start, upgrade_start;
ctl_start_fn pod_claims_start, claim_release_start, device_taints_start;
ctl_start_fn job_start, cronjob_start, ttl_after_finished_start, hpa_start, scheduled_scaler_start;

/* ---- util.c ---- */
const struct json *ctl_controller_of(const struct json *object); /* its ownerReference, or NULL */
/* A tree as text to keep, for mem_free; and the way back. NULL: out of memory. */
char *ctl_text(const struct json *tree);
struct json *ctl_tree(struct arena *a, const char *text);
bool ctl_pod_finished(const struct json *pod);
bool ctl_pod_active(const struct json *pod); /* neither finished nor being deleted */
bool ctl_pod_ready(const struct json *pod);
/* Ready for min_ready_s; otherwise *ret_wait_s (if not NULL) gets the seconds left, or 0. */
bool ctl_pod_available(const struct json *pod, int64_t min_ready_s, int64_t now_s, int64_t *ret_wait_s);
const struct json *ctl_condition(const struct json *object, const char *type); /* status.conditions */
int64_t ctl_time(const struct json *rfc3339); /* seconds; 0 when absent or malformed */
/* "PREFIX-x7k2p", as the API server generates names: cut before the suffix to 63 characters in all. */
char *ctl_random_name(struct ctl *c, struct arena *a, const char *prefix);
/* An ownerReference with controller and blockOwnerDeletion. */
struct json *ctl_owner_reference(struct arena *a, const char *api_version, const char *kind,
                                 const char *name, const char *uid);
char *ctl_object_path(struct arena *a, const char *group, const char *version, const char *resource,
                      const struct json *object, const char *subresource);
/* int-or-percent of total, rounded up or down. */
int64_t ctl_int_or_percent(const struct json *v, int64_t total, bool round_up, int64_t otherwise);

/* plan_event_always, but not again while it would say the same about that object. told: kept by the caller, who
 * drops what is gone by its uid. */
void ctl_tell_once(struct map *told, struct plan *p, const struct json *about, const char *type,
                   const char *reason, const char *component, const char *message);

/* Puts a protecting finalizer on an object, or takes it from one that is deleted and not used.
 * 1: the object changed. */
int ctl_protection_settle(struct plan *p, struct json *object, const char *finalizer, bool used);

/* Says in a pod's status why it is ended from outside (condition DisruptionTarget), unless it says so;
 * fail: its phase becomes Failed too, unless it has ended. Source: KEP-3329. */
void ctl_pod_disrupt(struct plan *p, const struct cache *pods, const struct object *o, const struct json *pod,
                     const char *reason, const char *message, bool fail);

struct ctl_list { /* objects of an owner with their trees */
    struct ctl_item {
        struct object *object;
        struct json *tree;
    } *at;
    size_t count, size;
};
int ctl_list_add(struct arena *a, struct ctl_list *list, struct object *o) MUST_CHECK;
int ctl_list_put(struct arena *a, struct ctl_list *list, struct ctl_item item) MUST_CHECK; /* no tree: -E_NOMEM */

/* ---- claim.c: whose is what. Source: KEP of controller references, "ControllerRef" ---- */
/* A LabelSelector against labels, for a single look. An absent or invalid one matches nothing. */
bool ctl_selects(const struct json *selector, const struct json *labels);

struct ctl_claimant {
    struct cache *cache; /* of what is claimed; needs the indexes "controller" and "orphan" */
    const char *group, *resource;
    const struct json *owner;
    const char *api_version, *kind; /* the owner's */
    const struct json *selector;
    /* Who else must agree that an object is the owner's; may be NULL. */
    bool (*member)(const struct json *owner, const struct object *o);
    bool skips_finished;   /* pods that have terminated are not adopted */
    const char *finalizer; /* added to what is adopted; may be NULL */
};
/* Copies what is needed of a claimed object into the plan's arena. The tree and scratch last for the call. */
typedef struct json *ctl_outline_fn(void *ctx, struct arena *scratch, const struct object *o, struct json *tree);
/* The objects that name the owner as controller and match, plus matching orphans, which are adopted;
 * those that no longer match are released (both through the plan). The list holds their outlines. */
int ctl_claim(struct plan *p, const struct ctl_claimant *who, ctl_outline_fn *outline, void *ctx,
              struct ctl_list *ret_list) MUST_CHECK;
/* The same one by one, for who keeps count of its objects itself. 1: some are being adopted, which its
 * count does not have yet. */
int ctl_adopt_orphans(struct plan *p, const struct ctl_claimant *who) MUST_CHECK;
void ctl_release(struct plan *p, const struct ctl_claimant *who, const struct object *o);

#endif
