/*
 * The API server itself, and where its parts stand:
 *   api.c          creation and dispatch; request.h, request_info.c: what a request is
 *   object.h       the stored form and back, companions, kinds; selection.c: what selectors choose
 *   reply.h        objects in the form asked for; status.h: errors; field.h: what validation finds
 *   pacer.h        long responses in steps; pools.h: what clients share
 *   write.h        one write while it is decided; metrics.h: what is counted
 *   catalog.h      all resources there are; endpoint.h: where a Service is reached
 *   verbs/         what a request does to objects: write, patch, delete, list, watch; subresources,
 *                  evictions, tokens, reviews; connect.c: what ends at a kubelet
 *   about/         what the server says of itself: discovery, OpenAPI, health
 *   metrics/       metrics of objects, costs and usage samples
 *   usage/         the files of usage history
 *   kinds/         the rules of each kind
 *   admission/     what changes or refuses writes from outside the kind
 *   auth/          who asks, and may they
 *   crd/           resources that clients defined
 *   conversion/    objects between versions, built in or by a webhook
 *   aggregate/     other API servers
 *   flow/          priority and fairness: who goes first, who waits
 *   audit/         who asked for what
 *   machine/       the group machine.keelson.dev
 *   defaults/      the objects that every cluster has
 *   envtest.h      what differs in place of a bare kube-apiserver
 *   local.c        the in-process client; problems.h: faults to report; expire.c: old events go
 */
#ifndef API_SERVER_H
#define API_SERVER_H

#include "controlplane/api/auth/rules.h"
#include "controlplane/api/pacer.h"
#include "controlplane/api/verbs/large_writes.h"
#include "controlplane/api/request.h"
#include "lib/base/map.h"
#include "lib/base/prng.h"
#include "lib/ipc/cluster_net.h"
#include "kube/schema/apply/managed_memo.h"

struct crds;
struct crd_cleanup;
struct frame_slot;
struct expiry;
struct hooks;
struct conversions;
struct api_metrics;
struct audit;
struct aggregates;
struct forward;
struct openapi_reply;
struct flow;
struct flow_entry;
struct audit_request;

struct api {
    struct loop *loop;
    struct store *store;
    char *node_name, *node_addr;
    char *endpoint; /* HOST:PORT, for cluster-info */
    uint16_t port;
    char *ca_pem;
    const struct json *settings; /* of api_options */
    const struct api_envtest *envtest; /* likewise */
    const struct issuer *issuer;
    struct token_usage *token_usage; /* NULL until a token Secret is used */
    struct key_registry *signing_keys; /* of service account tokens */
    struct seen *seen;        /* service-account tokens whose signature was good */
    struct rbac *rbac;
    struct revocations *revocations;
    struct access_recovery *access_recovery; /* or NULL */
    struct node_graph *node_graph;
    struct node_pods *node_pods;
    struct oidc_auth *oidc;
    struct auth_webhooks *auth_webhooks; /* or NULL */
    struct arena auth_arena;
    struct rules node_rules; /* of system:node */
    int (*sign)(void *ctx, struct str message,
                void (*done)(void *arg, int rc, const uint8_t sig[64]), void *arg);
    void *sign_ctx;
    struct api_backups backups;
    struct api_replicas replicas;
    struct zone_files zones;
    struct cluster_net cluster;
    struct net_prefix last_service_cidr[2]; /* kinds/network/service_ranges.c; by family */
    bool dual_stack;
    bool web_console;
    int64_t console_swept_ms;
    unsigned pod_security_minor;
    const struct json *pod_security; /* a PodSecurityConfiguration, or NULL */
    const struct json *prices, *disabled;
    const struct configuration_rules *configuration_rules;
    int64_t remote_requests; /* machine/node_configuration.h */
    struct firewall_attempt { /* the first one to confirm a request; machine/firewall.h */
        uint64_t request_hash;
        int64_t time_ms, revision;
    } firewall_attempt;
    struct client *front;  /* of api_front */
    struct list measuring; /* requests for costs that wait for it */
    struct usage *usage;   /* NULL: history is off */
    struct list requests;
    struct list guarded; /* requests that have ended as a guarded api_proxy_target */
    size_t request_bytes; /* in the arenas of those that wait, other than watches */
    struct client_pool pools[API_POOLS];
    struct pacer pacer;
    struct large_writes large_writes;
    struct list snapshots; /* kept for the next chunks of lists; newest last */
    struct share_pool snapshot_shares;
    struct list_items *list_items; /* verbs/list_items.h; NULL: none are kept */
    struct managed_memo managed_memo;
    int64_t managed_memo_until_ms;
    bool general_path; /* writes read all of an object and use no memo: what tests compare the fast path with */
    struct frame_slot *frames; /* watch events as last written */
    struct crds *crds;
    struct crd_cleanup *crd_cleanup;
    struct hooks *hooks;
    struct map quota_flights; /* charges under way, by the quota's key */
    struct conversions *conversions;
    struct api_metrics *metrics;
    struct flow *flow;
    struct audit *audit; /* NULL: no policy */
    struct aggregates *aggregates;
    struct buf proxy_cert_pem, proxy_key_pem, proxy_ca_pem; /* of api_proxy_identity; empty: not yet */
    uint64_t proxy_identity;                  /* counts its changes */
    struct url_client *http; /* NULL: no network */
    struct expiry *expiry;
    struct prng prng;
    struct problems *problems;
    struct problem_reports *problem_reports; /* or NULL */
    struct bootstrap *bootstrap;
    struct map rejected_writes; /* admission/system_writes.c */
    struct flow_dangling *flow_dangling;
    bool ready;                    /* what clients take for granted is there */
    bool was_probed_as_follower;   /* about/health.c */
    struct loop_timer watch_timer; /* bookmarks, timeouts, expiry of snapshots */
};

int64_t api_now_us(struct api *api); /* wall clock */

/* ---- auth/, verbs/token.c ---- */
int auth_new(struct api *api, const struct api_options *o, struct err *err) MUST_CHECK;
void auth_free(struct api *api);
/* A step (request.h). After a wait, `resume` calls it again with the same credentials. */
int auth_authenticate(struct api_request *r, const struct api_peer *peer,
                      void (*resume)(struct api_request *r));
void auth_read_impersonation(struct api_request *r, const struct api_header *h);
/* The user that the request's Impersonate- headers name takes the place of the one who asks.
 * This and the next are steps, which `resume` repeats. */
int auth_impersonate(struct api_request *r, void (*resume)(struct api_request *r));
int auth_authorize(struct api_request *r, void (*resume)(struct api_request *r));
void token_request(struct api_request *r);

/* ---- the verbs ---- */
void rest_get(struct api_request *r);
bool rest_get_large(struct api_request *r, const struct store_value *v); /* false: the caller responds */
void rest_list(struct api_request *r);
/* Responds with the selected objects before the key `to`. The request has no state of another verb. */
void rest_list_snapshot(struct api_request *r, struct store_snapshot *snapshot, struct str to);
void rest_watch(struct api_request *r);
void rest_write(struct api_request *r); /* create, update, patch */
void rest_delete(struct api_request *r);
void rest_delete_collection(struct api_request *r);
void subresource_handle(
    struct api_request *r); /* all but status and those that update the object */
void connect_handle(struct api_request *r);
void connect_metrics(struct api_request *r);
void reviews_handle(struct api_request *r);
void component_status_handle(struct api_request *r);
bool reviews_owns(const struct schema_resource *res);
bool discovery_handle(struct api_request *r); /* false: not its path */
void health_handle(struct api_request *r);
void frames_free(struct api *api);
void snapshots_expire(struct api *api, bool all);
/* list_options.c: nonzero, and answered, where the options contradict each other. */
int list_options_check(struct api_request *r, bool watch);
int options_number(struct api_request *r, const char *name, int64_t *value); /* absent: it stays */
int options_revision(struct api_request *r, int64_t *ret); /* 0: any; refused if it is yet to come */
void watch_tick(struct api *api);
/* expire.c: old events */
void expiry_tick(struct api *api);
void expiry_free(struct expiry *e);

#endif
