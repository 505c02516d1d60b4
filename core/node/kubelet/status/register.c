/*
 * See register.h.
 *
 *   GET node --404--> POST --------+
 *      |there                      v
 *      +--> PATCH labels --> PATCH status, again each 10 s if it changed, or after 5 min
 *           (only if they differ; a failure is retried and holds up nothing)
 *   GET lease --404--> POST | PUT, each 10 s, and when the silent peers change
 */
#include "node/kubelet/status/register.h"

#include <stdio.h>

#include "kube/client/node_writer.h"
#include "kube/machine_api/silent_nodes.h"
#include "kube/machine_api/node_failure.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/condition.h"
#include "lib/codec/patch.h"
#include "lib/codec/time.h"
#include "node/kubelet/admit.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/path_checks.h"
#include "node/kubelet/network/silent_peers.h"
#include "node/kubelet/status/cloud.h"
#include "node/kubelet/status/configured.h"
#include "node/kubelet/status/status.h"
#include "node/kubelet/volumes/volume_space.h"
#include "kube/volume/storage.h"

enum {
    STATUS_MS = 10 * 1000,
    REPORT_MS = 5 * 60 * 1000,
    RELABEL_MS = 30 * 1000,
    LEASE_MS = 10 * 1000,
    LEASE_SECONDS = 40,
    ANSWER_MS = 10 * 1000, /* a server that takes longer makes room for another before the lease ends */
    RETRY_FIRST_MS = 200,
    UNTIL_READY_MS = 10, /* what changed meanwhile may be all that was missing */
    RESTART_MS = 5 * 1000,
    FIRST_LONGEST_MS = 800, /* the API may be starting beside us */
    RETRY_LONGEST_MS = 7 * 1000, /* upstream's for leases */
};

struct registration {
    struct node *node;
    struct loop_timer status_timer, lease_timer;
    bool created, status_busy, lease_busy, status_again;
    bool reported_ready; /* the status under way or taken last says so */
    bool pods_fit;       /* when the status was last built */
    bool pods_allowed;   /* likewise */
    uint64_t reported_hash;
    int64_t agreed_version; /* of the Node object that was found to say what we do; 0 after a change here */
    int64_t reported_ms, lease_retry_ms, renewed_ms;
    int64_t silent_until_ms; /* see restarting() */
    char *uid; /* of the Node object */
    char acquired[TIME_TEXT]; /* this process's first renewal of the lease; or "" */
    struct node_writer creation, labels, status;
    struct client_call *lease_call;
    struct cache_listener *self_listener;
};

static const char merge_patch[] = "application/merge-patch+json";

static int ask(struct registration *r, const char *method, const char *path, const char *type,
               const struct json *body, client_reply_fn *done, struct client_call **ret_call)
{
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_BODY_BYTES);
    if (body)
        json_write(&text, body);
    struct client_request q = {.method = method, .path = path, .content_type = type, .body = buf_str(&text),
                               .timeout_ms = ANSWER_MS};
    if (!path || text.failed)
        return -E_NOMEM;
    return client_do(r->node->client, &q, done, r, ret_call);
}

static int64_t longer(int64_t ms)
{
    return ms * 2 < RETRY_LONGEST_MS ? ms * 2 : RETRY_LONGEST_MS;
}

/* ---- the object and its status ---- */

static void status_later(struct registration *r, int64_t delay_ms)
{
    r->status_busy = false;
    int64_t soon = r->reported_ready ? RETRY_FIRST_MS : UNTIL_READY_MS;
    if (r->status_again && delay_ms > soon)
        delay_ms = soon;
    r->status_again = false;
    loop_timer_set(r->node->loop, &r->status_timer, delay_ms);
}

/* The writer that has failed calls on_status_timer later. */
static void status_failed(struct registration *r)
{
    r->status_busy = r->status_again = false;
}

static void remember_uid(struct registration *r, struct str body)
{
    struct arena a CLEANUP_ARENA = {0};
    struct json *tree = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, body, NULL, &tree, NULL) < 0)
        return;
    node_text_set(&r->uid, json_path_cstr(tree, "metadata.uid"));
    const char *boot_id = json_path_cstr(tree, "status.nodeInfo.bootID");
    const bool same_boot = cstr_eq(boot_id, r->node->o.boot_id);
    r->reported_ready = status_says(json_get(tree, "status"), "Ready") && same_boot;
    if (!r->created && boot_id[0] && !same_boot)
        node_event(r->node, true, "Rebooted", "The node has been rebooted");
}

static void reported(void *ctx, const struct client_reply *reply)
{
    struct registration *r = ctx;
    if (reply->rc == -E_NOT_FOUND)
        r->created = false; /* somebody deleted it: registered anew */
    if (reply->rc < 0) {
        r->reported_hash = 0;
        status_failed(r);
        return;
    }
    r->reported_ms = loop_now_ms(r->node->loop);
    if (r->reported_ready)
        node_reached(r->node, NODE_READY);
    status_later(r, STATUS_MS);
}

/* Heartbeat times are no change. */
static uint64_t status_hash(struct arena *a, const struct json *status)
{
    struct buf text CLEANUP_BUF = {0};
    struct json *copy = json_clone(a, status);
    for (struct json *c = json_first(json_get(copy, "conditions")); c; c = c->next)
        json_remove(c, "lastHeartbeatTime");
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, copy);
    uint64_t h = str_hash(buf_str(&text));
    return h ? h : 1;
}

/* Conditions that the API has otherwise than we say: the node was not heard for a while. */
static bool contradicted(const struct json *current, const struct json *status)
{
    for (struct json *ours = json_first(json_get(status, "conditions")); ours; ours = ours->next)
        for (struct json *c = json_first(json_path(current, "status.conditions")); c; c = c->next)
            if (str_eq(json_path_str(c, "type"), json_path_str(ours, "type")) &&
                !str_eq(json_path_str(c, "status"), json_path_str(ours, "status")))
                return true;
    return false;
}

/* The pods of a node that is not Ready leave their Services. So a role that starts again has a moment
 * before that is said. */
static bool restarting(struct registration *r, int64_t now)
{
    if (!r->reported_ready || node_ready(r->node))
        r->silent_until_ms = 0;
    else if (!r->silent_until_ms)
        r->silent_until_ms = now + RESTART_MS;
    return now < r->silent_until_ms;
}

static void report(struct registration *r)
{
    struct node *n = r->node;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct object *o = cache_get(n->self, "", n->o.node_name);
    int64_t now = loop_now_ms(n->loop);
    if (restarting(r, now)) {
        status_later(r, RETRY_FIRST_MS);
        return;
    }
    const bool pods_fit = admit_check_all(n, NULL) == 0, pods_allowed = admit_check_recovered(n, NULL) != -E_FORBIDDEN;
    if (o && o->resource_version == r->agreed_version && r->reported_ready && node_ready(n) &&
        pods_fit == r->pods_fit && pods_allowed == r->pods_allowed && now - r->reported_ms < REPORT_MS) {
        status_later(r, STATUS_MS);
        return;
    }
    r->pods_fit = pods_fit;
    r->pods_allowed = pods_allowed;
    r->agreed_version = 0;
    struct json *current = o ? object_json(o, &a) : NULL;
    struct json *body = json_new(&a, JSON_OBJECT), *status = node_status(n, &a, current);
    if (cloud_owns_addresses(n, current))
        json_remove(status, "addresses");
    uint64_t hash = status_hash(&a, status);
    const bool annotates = path_checks_annotate(n->path_checks, &a, current, body);
    if (!annotates && hash == r->reported_hash && now - r->reported_ms < REPORT_MS && !contradicted(current, status)) {
        r->agreed_version = o ? o->resource_version : 0;
        status_later(r, STATUS_MS);
        return;
    }
    if (now - r->reported_ms >= REPORT_MS)
        node_images_refresh(n->images);
    /* Addresses are merged by their type, which several may have. */
    json_set_cstr(&a, json_append(&a, json_get(status, "addresses"), json_new(&a, JSON_OBJECT)), "$patch", "replace");
    json_set(&a, body, "status", status);
    if (node_writer_send(&r->status, &a, NODE_PATCH, body, reported) < 0) {
        status_failed(r);
        return;
    }
    r->reported_hash = hash;
    r->reported_ready = node_ready(n);
}

static void registered(struct registration *r)
{
    if (!r->created) {
        log_info("node %s is registered", r->node->o.node_name);
        loop_timer_set(r->node->loop, &r->lease_timer, 0);
    }
    r->created = true;
    report(r);
}

static void labelled(void *ctx, const struct client_reply *reply)
{
    struct registration *r = ctx;
    if (reply->rc < 0 && reply->rc != -E_EXISTS) {
        status_failed(r);
        return;
    }
    if (reply->rc == 0)
        remember_uid(r, reply->body);
    registered(r);
}

/* The webhook that rejects the patch may need this node to be Ready. */
static void relabelled(void *ctx, const struct client_reply *reply)
{
    (void)reply;
    registered(ctx);
}

static bool patch_changes(struct arena *a, struct str stored, const struct json *patch)
{
    struct json *before, *after;
    return json_parse(a, stored, NULL, &before, NULL) < 0 ||
           patch_merge(a, json_clone(a, before), json_clone(a, patch), &after) < 0 || a->failed ||
           !json_equal(before, after);
}

/* False if no request is pending. */
static bool patch_labels(struct registration *r, struct str stored, client_reply_fn *done)
{
    struct node *n = r->node;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *o = node_object(n, &a), *patch = json_new(&a, JSON_OBJECT);
    json_set_path(&a, patch, "metadata.labels", json_clone(&a, json_path(o, "metadata.labels")));
    if (json_path(o, "metadata.annotations"))
        json_set_path(&a, patch, "metadata.annotations", json_clone(&a, json_path(o, "metadata.annotations")));
    cloud_reconcile(n, &a, stored, patch);
    configured_reconcile(n, &a, stored, patch);
    return patch_changes(&a, stored, patch) && node_writer_send(&r->labels, &a, NODE_PATCH, patch, done) == 0;
}

static void labels_read(void *ctx, const struct client_reply *reply)
{
    if (reply->rc == 0)
        patch_labels(ctx, reply->body, NULL);
}

static void relabel(void *ctx)
{
    struct registration *r = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    node_writer_send(&r->labels, &a, NODE_GET, NULL, labels_read);
}

static void create(struct registration *r)
{
    struct node *n = r->node;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *o = node_object(n, &a);
    cloud_register(n, &a, o);
    configured_register(n, &a, o);
    volume_space_annotate(n->volume_space, &a, o);
    json_set(&a, o, "status", node_status(n, &a, NULL));
    if (node_writer_send(&r->creation, &a, NODE_CREATE, o, labelled) < 0)
        status_failed(r);
}

static void looked_up(void *ctx, const struct client_reply *reply)
{
    struct registration *r = ctx;
    if (reply->rc == -E_NOT_FOUND && (r->node->o.leaving || node_is_shutting_down(r->node))) {
        status_later(r, STATUS_MS);
    } else if (reply->rc == -E_NOT_FOUND) {
        create(r);
    } else if (reply->rc < 0) {
        status_failed(r);
    } else {
        remember_uid(r, reply->body);
        if (!patch_labels(r, reply->body, relabelled))
            registered(r);
    }
}

static void on_status_timer(void *ctx)
{
    struct registration *r = ctx;
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (r->status_busy)
        return;
    r->status_busy = true;
    if (r->created)
        report(r);
    else if (node_writer_send(&r->creation, &a, NODE_GET, NULL, looked_up) < 0)
        status_failed(r);
}

/* ---- the lease ---- */

static const char lease_group[] = "coordination.k8s.io";

static char *lease_path(struct registration *r, struct arena *a, bool named)
{
    return client_path(a, lease_group, "v1", "kube-node-lease", "leases",
                       named ? r->node->o.node_name : NULL, NULL);
}

static void lease_later(struct registration *r, int64_t delay_ms)
{
    r->lease_busy = false;
    r->lease_call = NULL;
    loop_timer_set(r->node->loop, &r->lease_timer, delay_ms);
}

static void lease_failed(struct registration *r, const char *message)
{
    if (r->lease_retry_ms >= RETRY_LONGEST_MS)
        log_warn("renewing the node's lease: %s", message);
    int64_t delay = r->lease_retry_ms;
    r->lease_retry_ms = longer(delay);
    lease_later(r, delay);
}

static void renewed(void *ctx, const struct client_reply *reply)
{
    struct registration *r = ctx;
    if (reply->rc < 0) {
        lease_failed(r, reply->message);
        return;
    }
    r->lease_retry_ms = RETRY_FIRST_MS;
    r->renewed_ms = loop_now_ms(r->node->loop);
    lease_later(r, LEASE_MS);
}

static struct json *lease_spec(struct registration *r, struct arena *a)
{
    char now[TIME_TEXT];
    struct json *spec = json_new(a, JSON_OBJECT);
    time_format_micro(loop_realtime_ns(r->node->loop) / 1000, now);
    json_set_cstr(a, spec, "holderIdentity", r->node->o.node_name);
    json_set_i64(a, spec, "leaseDurationSeconds", LEASE_SECONDS);
    if (!r->acquired[0])
        memcpy(r->acquired, now, sizeof now);
    json_set_cstr(a, spec, "acquireTime", r->acquired);
    json_set_cstr(a, spec, "renewTime", now);
    return spec;
}

static struct json *new_lease(struct registration *r, struct arena *a, bool patch)
{
    const char *silent = silent_peers_report(r->node->silent_peers);
    struct json *o = json_new(a, JSON_OBJECT), *owner;
    json_set_cstr(a, o, "apiVersion", "coordination.k8s.io/v1");
    json_set_cstr(a, o, "kind", "Lease");
    json_set_path(a, o, "metadata.name", json_new_cstr(a, r->node->o.node_name));
    json_set_path(a, o, "metadata.namespace", json_new_cstr(a, "kube-node-lease"));
    if (r->node->o.disk_id && r->node->o.disk_id[0])
        json_set_cstr(a, json_object_at(a, json_get(o, "metadata"), "annotations"), STORAGE_DISK_ID, r->node->o.disk_id);
    if (silent || patch)
        json_set(a, json_object_at(a, json_get(o, "metadata"), "annotations"), SILENT_NODES_ANNOTATION,
                 silent ? json_new_cstr(a, silent) : json_new(a, JSON_NULL));
    if (r->uid) {
        owner = json_append(a, json_array_at(a, json_get(o, "metadata"), "ownerReferences"),
                            json_new(a, JSON_OBJECT));
        json_set_cstr(a, owner, "apiVersion", "v1");
        json_set_cstr(a, owner, "kind", "Node");
        json_set_cstr(a, owner, "name", r->node->o.node_name);
        json_set_cstr(a, owner, "uid", r->uid);
    }
    json_set(a, o, "spec", lease_spec(r, a));
    return o;
}

static void lease_patched(void *ctx, const struct client_reply *reply)
{
    struct registration *r = ctx;
    struct arena a CLEANUP_ARENA = {0};
    if (reply->rc != -E_NOT_FOUND) {
        renewed(ctx, reply);
        return;
    }
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int rc = ask(r, "POST", lease_path(r, &a, false), NULL, new_lease(r, &a, false), renewed, &r->lease_call);
    if (rc < 0)
        lease_failed(r, err_text(rc));
}

/* One request a renewal: nobody else writes this lease, so no version need be read before. */
static void on_lease_timer(void *ctx)
{
    struct registration *r = ctx;
    struct arena a CLEANUP_ARENA = {0};
    if (r->lease_busy || !r->created)
        return;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct json *body = new_lease(r, &a, true); /* with the owner: join/name_claim.h creates it without */
    r->lease_busy = true;
    int rc = ask(r, "PATCH", lease_path(r, &a, true), merge_patch, body, lease_patched, &r->lease_call);
    if (rc < 0)
        lease_failed(r, err_text(rc));
}

/* ---- life ---- */

/* An outage of a few seconds is enough for that mark, and the node's pods are not ready until it is corrected. */
static void self_changed(void *ctx, struct object *old, struct object *new)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (old && str_is(json_path_str(condition_find(object_read(new, &a), "Ready"), "reason"), NODE_UNRESPONSIVE))
        registration_refresh(ctx);
}

int registration_new(struct node *n, struct registration **ret_registration)
{
    static const struct cache_handlers handlers = {.changed = self_changed};
    struct registration *r = mem_zalloc(sizeof *r);
    const int rc = r ? cache_listen(n->self, &handlers, r, &r->self_listener) : -E_NOMEM;
    if (rc < 0) {
        mem_free(r);
        return rc;
    }
    r->node = n;
    r->lease_retry_ms = RETRY_FIRST_MS;
    node_writer_init(&r->creation, &(struct node_writer_options){
        .client = n->client, .node_name = n->o.node_name, .subject = "registration", .ready = on_status_timer, .ctx = r,
        .retry_max_ms = FIRST_LONGEST_MS});
    node_writer_init(&r->labels, &(struct node_writer_options){
        .client = n->client, .node_name = n->o.node_name, .subject = "labels and annotations", .ready = relabel, .ctx = r,
        .retry_first_ms = RELABEL_MS, .retry_max_ms = RELABEL_MS});
    node_writer_init(&r->status, &(struct node_writer_options){
        .client = n->client, .node_name = n->o.node_name, .subject = "status", .ready = on_status_timer, .ctx = r});
    loop_timer_init(&r->status_timer, on_status_timer, r);
    loop_timer_init(&r->lease_timer, on_lease_timer, r);
    loop_timer_set(n->loop, &r->status_timer, 0);
    *ret_registration = r;
    return 0;
}

void registration_free(struct registration *r)
{
    if (!r)
        return;
    cache_unlisten(r->self_listener);
    loop_timer_cancel(r->node->loop, &r->status_timer);
    loop_timer_cancel(r->node->loop, &r->lease_timer);
    node_writer_done(&r->creation);
    node_writer_done(&r->labels);
    node_writer_done(&r->status);
    if (r->lease_call)
        client_cancel(r->node->client, r->lease_call);
    mem_free(r->uid);
    mem_free(r);
}

void registration_refresh(struct registration *r)
{
    if (!r)
        return;
    r->agreed_version = 0;
    if (r->status_busy)
        r->status_again = true;
    else
        loop_timer_set(r->node->loop, &r->status_timer, 0);
}

/* A request under way has the former content, and may be waiting for a silent server. */
void registration_renew(struct registration *r)
{
    if (r->lease_call)
        client_cancel(r->node->client, r->lease_call);
    r->lease_retry_ms = RETRY_FIRST_MS;
    lease_later(r, 0);
}

bool registration_reported_ready(const struct registration *r)
{
    return r->reported_ready && r->reported_hash && !node_writer_is_pending(&r->status);
}

bool registration_renewed_within(const struct registration *r, int64_t period_ms)
{
    return r->renewed_ms > 0 && loop_now_ms(r->node->loop) - r->renewed_ms < period_ms;
}

bool registration_done(const struct registration *r)
{
    return r && r->created && registration_renewed_within(r, LEASE_SECONDS * 1000);
}
