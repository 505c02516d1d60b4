/* Telling the API. See status.h. */
#include "node/kubelet/status/status_int.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/resources/resize.h"
#include "node/kubelet/shutdown.h"
#include "node/kubelet/static_pods.h"
#include "node/kubelet/status/events.h"

enum { RETRY_FIRST_MS = 200, RETRY_LONGEST_MS = 10 * 1000, GATHER_MS = 1000, REJECTED_RETRY_MS = 30 * 1000 };

static void on_timer(void *ctx)
{
    struct pod *p = ctx;
    p->status->dirty = true;
    pod_wake(p);
}

static void retry_rejected(void *ctx)
{
    struct pod *p = ctx;
    status_invalidate(p);
    pod_wake(p);
}

int status_new(struct pod *p)
{
    if (!(p->status = mem_zalloc(sizeof *p->status)))
        return -E_NOMEM;
    p->status->retry_ms = RETRY_FIRST_MS;
    loop_timer_init(&p->status->timer, on_timer, p);
    loop_timer_init(&p->status->rejected, retry_rejected, p);
    return 0;
}

void status_cancel(struct pod *p)
{
    loop_timer_cancel(p->node->loop, &p->status->timer);
    loop_timer_cancel(p->node->loop, &p->status->rejected);
    if (p->status->call)
        client_cancel(p->node->client, p->status->call);
    p->status->call = NULL;
}

void status_free(struct pod *p)
{
    if (p->status)
        status_cancel(p);
    mem_free(p->status);
}

void status_delay(struct pod *p, int64_t delay_ms)
{
    loop_timer_set(p->node->loop, &p->status->timer, delay_ms);
}

bool status_is_delayed(const struct pod *p)
{
    return loop_timer_armed(&p->status->timer);
}

void status_invalidate(struct pod *p)
{
    p->status->hash = p->status->sending = 0;
}

void status_gather(struct pod *p)
{
    if (!loop_timer_armed(&p->status->timer))
        loop_timer_set(p->node->loop, &p->status->timer, GATHER_MS);
}

/* The object of the API that has its status, or NULL. */
static const struct object *shown(const struct pod *p)
{
    return p->source == POD_SOURCE_STATIC ? static_pods_mirror_of(p) : p->api_gone || p->source == POD_SOURCE_CRI ? NULL : p->object;
}

bool status_pending(const struct pod *p)
{
    return shown(p) && !p->suspended && (p->status->call || p->status->dirty || loop_timer_armed(&p->status->timer));
}

void status_recall(struct pod *p, const struct json *tree)
{
    const struct json *status = json_get(tree, "status");
    int64_t us;
    if (time_parse(json_path_str(status, "startTime"), &us, NULL) == 0)
        p->seen_ns = us * 1000;
    for (struct json *c = json_first(json_get(status, "conditions")); c; c = c->next) {
        for (int i = 0; i < CONDITIONS; i++) {
            if (!cstr_eq(json_path_cstr(c, "type"), status_condition_name((enum status_condition)i)) ||
                time_parse(json_path_str(c, "lastTransitionTime"), &us, NULL) < 0)
                continue;
            p->status->conditions[i].value = cstr_eq(json_path_cstr(c, "status"), "True") ? CONDITION_TRUE : CONDITION_FALSE;
            p->status->conditions[i].since_ns = us * 1000;
            if (i == CONDITION_RESIZE_PENDING)
                resize_recall_pending(p, str_is(json_path_str(c, "reason"), "Deferred") ? RESIZE_DEFERRED : RESIZE_INFEASIBLE,
                                      json_path_cstr(c, "message"), us * 1000);
        }
    }
    status_recall_containers(p, status);
}

/* ---- sending ---- */

/* Would the same patch be refused again? Then the pod does not wait for it, or nothing could ever end. */
static bool refused_for_good(const struct client_reply *r)
{
    return r->status >= 400 && r->status < 500 && r->status != 401 && r->status != 409 && r->status != 429;
}

/* The conditions alone follow at once, since Services depend on them. */
static void rejected(struct pod *p, const char *message)
{
    log_warn("pod %s/%s: its status update was rejected: %s", p->namespace, p->name, message);
    events_pod(p, NULL, "Warning", "FailedStatusUpdate", "The API server rejected the pod's status, which is "
               "therefore outdated; will retry: %s", message);
    loop_timer_set(p->node->loop, &p->status->rejected, REJECTED_RETRY_MS);
    p->status->conditions_only = !p->status->conditions_only;
    p->status->dirty |= p->status->conditions_only;
    p->status->hash = p->status->conditions_only ? 0 : p->status->sending;
}

static void answered(void *ctx, const struct client_reply *r)
{
    struct pod *p = ctx;
    p->status->call = NULL;
    if (refused_for_good(r) && r->rc != -E_NOT_FOUND) {
        rejected(p, r->message);
        pod_wake(p);
    } else if (r->rc == 0 || r->rc == -E_NOT_FOUND) {
        if (!p->status->conditions_only)
            loop_timer_cancel(p->node->loop, &p->status->rejected);
        p->status->conditions_only = false;
        p->status->hash = p->status->sending;
        p->status->retry_ms = RETRY_FIRST_MS;
        if (r->rc == 0 && p->status->running) {
            if (!p->status->start_counted)
                op_metrics_pod_running(p);
            p->status->start_counted = true;
            node_reached(p->node, NODE_FIRST_POD);
        }
        pod_wake(p); /* for what has changed meanwhile */
    } else {
        loop_timer_set(p->node->loop, &p->status->timer, p->status->retry_ms);
        p->status->retry_ms = p->status->retry_ms * 2 < RETRY_LONGEST_MS ? p->status->retry_ms * 2 : RETRY_LONGEST_MS;
    }
}

/* A list that merges by key would keep the addresses of an earlier sandbox, or of the node before it moved. */
static void replace_addresses(struct step *s, struct json *status, const char *list)
{
    if (json_get(status, list) || json_count(json_get(json_get(s->tree, "status"), list)))
        json_set_cstr(s->a, json_append(s->a, json_array_at(s->a, status, list), json_new(s->a, JSON_OBJECT)),
                      "$patch", "replace");
}

static struct json *conditions_of(struct step *s, const struct json *status)
{
    struct json *part = json_new(s->a, JSON_OBJECT);
    if (json_get(status, "conditions"))
        json_set(s->a, part, "conditions", json_clone(s->a, json_get(status, "conditions")));
    return part;
}

static void send(struct step *s, struct json *status, uint64_t hash)
{
    struct pod *p = s->pod;
    struct json *body = json_new(s->a, JSON_OBJECT);
    if (!p->phase || json_get(status, "podIPs")) /* one that has ended keeps the address that it had */
        replace_addresses(s, status, "podIPs");
    if (json_get(status, "hostIPs"))
        replace_addresses(s, status, "hostIPs");
    if (p->status->conditions_only)
        status = conditions_of(s, status);
    if (json_path(s->tree, "status.nominatedNodeName"))
        json_set(s->a, status, "nominatedNodeName", json_new(s->a, JSON_NULL));
    json_set_path(s->a, body, "metadata.uid", json_new_cstr(s->a, shown(p)->uid));
    json_set(s->a, body, "status", status);
    status_put_shutdown_restarts(s, body);
    const char *path = client_path(s->a, NULL, "v1", p->namespace, "pods", p->name, "status");
    struct buf text CLEANUP_BUF = {0};
    buf_init(&text, LIMIT_BODY_BYTES);
    json_write(&text, body);
    struct client_request q = {.method = "PATCH", .path = path, .body = buf_str(&text),
                               .content_type = "application/strategic-merge-patch+json"};
    if (s->a->failed || text.failed || client_do(p->node->client, &q, answered, p, &p->status->call) < 0) {
        loop_timer_set(p->node->loop, &p->status->timer, p->status->retry_ms);
        return;
    }
    p->status->sending = hash;
    p->status->running = json_path(json_first(json_get(status, "containerStatuses")), "state.running") != NULL;
}

bool status_says(const struct json *status, const char *condition)
{
    for (struct json *c = json_first(json_get(status, "conditions")); c; c = c->next)
        if (cstr_eq(json_path_cstr(c, "type"), condition))
            return cstr_eq(json_path_cstr(c, "status"), "True");
    return false;
}

/* While this node was not heard its pods were marked as not ready; nobody but us takes that back. Each
 * version of the object is looked at once: one that is older than what we sent last says nothing. */
static bool unmarked(struct step *s, const struct json *status)
{
    struct pod *p = s->pod;
    bool seen = p->status->seen == shown(p)->resource_version;
    p->status->seen = shown(p)->resource_version;
    if (seen || !status_says(status, "Ready") || status_says(json_get(s->tree, "status"), "Ready"))
        return false;
    if (status_says(json_get(s->tree, "status"), "ContainersReady"))
        p->status->hash = 0; /* within the same second the new time alone is no change */
    p->status->conditions[CONDITION_READY].since_ns = loop_realtime_ns(p->node->loop);
    return true;
}

void status_update(struct step *s)
{
    struct pod *p = s->pod;
    struct buf text CLEANUP_BUF = {0};
    if (!shown(p) || p->status->call || loop_timer_armed(&p->status->timer) || shutdown_holds_status(p))
        return;
    buf_init(&text, LIMIT_BODY_BYTES);
    struct json *status = status_build(s);
    json_write(&text, status);
    if (text.failed || s->a->failed) {
        loop_timer_set(p->node->loop, &p->status->timer, p->status->retry_ms);
        return;
    }
    uint64_t hash = str_hash(buf_str(&text));
    p->status->dirty = false;
    if (hash == p->status->hash && unmarked(s, status)) {
        status = status_build(s);
        buf_clear(&text);
        json_write(&text, status);
        hash = text.failed ? hash : str_hash(buf_str(&text));
    }
    if (hash != p->status->hash)
        send(s, status, hash);
}
