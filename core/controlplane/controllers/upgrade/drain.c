/*
 * Draining a node through the Eviction API, which enforces PodDisruptionBudgets. These pods stay
 * until the node shuts down:
 *  - those of DaemonSets, and static pods;
 *  - those without a controller, which nothing would recreate. Their eviction is a dry run, so
 *    that their PodDisruptionBudget still decides;
 *  - those that arrive despite the cordon, which would only come back again.
 * budgets.h counts them together. See upgrade_int.h.
 */
#include "controlplane/controllers/upgrade/budgets.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_format.h"

enum {
    RETRY_MS = 2000,
    ARRIVAL_MS = 3000, /* a pod that was being bound while the node was cordoned arrives by then */
    /* Budgets refuse evictions in any drain, while replicas start or a database switches over. */
    BLOCKED_MS = 5 * 60 * 1000,
};

struct eviction {
    struct upgrade_controller *controller;
    struct client_call *call; /* NULL: no request is in flight */
    int64_t retry_ms;
    bool allowed;
    char refusal[256]; /* the last one */
};

struct drain {
    struct upgrade_pass *pass;
    struct upgrade_timer *timer;
    struct upgrade_budgets budgets;
    int64_t now_ms;
    size_t remaining;
    const struct object *example; /* the pod that the message names */
    const char *refusal;          /* of its eviction, or "" */
};

void upgrade_eviction_free(void *eviction)
{
    struct eviction *e = eviction;
    if (e->call)
        client_cancel(&e->controller->unit.client, e->call);
    mem_free(e);
}

static void eviction_done(void *ctx, const struct client_reply *reply)
{
    struct eviction *e = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *status = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    e->call = NULL;
    e->retry_ms = loop_now_ms(e->controller->unit.client.loop) + RETRY_MS;
    e->allowed = reply->rc == 0 || reply->rc == -E_NOT_FOUND;
    e->refusal[0] = '\0';
    if (!e->allowed) {
        const char *cause =
            json_parse(&a, reply->body, NULL, &status, NULL) == 0
                ? json_path_cstr(json_first(json_path(status, "details.causes")), "message")
                : "";
        const char *text = cause[0] ? cause : reply->message;
        str_shorten(e->refusal, sizeof e->refusal, str_of(text));
    }
}

static void evict(struct drain *d, struct eviction *e, const struct object *pod, bool dry_run)
{
    struct upgrade_pass *pass = d->pass;
    struct buf body CLEANUP_BUF;
    buf_init(&body, 1024);
    /* Names and UIDs need no escaping. */
    json_format(
        &body,
        "{\"apiVersion\":\"policy/v1\",\"kind\":\"Eviction\",\"metadata\":{\"name\":\"%s\"},"
        "\"deleteOptions\":{\"preconditions\":{\"uid\":\"%s\"}%s}}",
        pod->name, pod->uid, dry_run ? ",\"dryRun\":[\"All\"]" : "");
    const struct client_request request = {
        .method = "POST",
        .path = client_path(pass->arena, NULL, "v1", pod->namespace, "pods", pod->name, "eviction"),
        .body = buf_str(&body)};
    int rc = request.path && !body.failed
                 ? client_do(&pass->controller->unit.client, &request, eviction_done, e, &e->call)
                 : -E_NOMEM;
    if (rc < 0)
        str_shorten_format(e->refusal, sizeof e->refusal, "%s", err_text(rc));
}

bool upgrade_is_evicting(const struct upgrade_pass *pass, const char *node,
                         const struct object *pod)
{
    const struct upgrade_timer *t = map_get(&pass->controller->timers, str_of(node));
    const struct eviction *e = t ? map_get(&t->evictions, str_of(pod->uid)) : NULL;
    return e && pod->controller_uid[0] && (e->call || e->allowed);
}

bool upgrade_pod_belongs_to_node(const struct json *pod)
{
    return str_is(json_path_str(ctl_controller_of(pod), "kind"), "DaemonSet") ||
           json_get(json_path(pod, "metadata.annotations"), "kubernetes.io/config.mirror");
}

/* NULL: the pod arrived despite the cordon. */
static struct eviction *eviction_of(struct drain *d, const struct object *pod)
{
    struct eviction *e = map_get(&d->timer->evictions, str_of(pod->uid));
    if (e || d->now_ms - d->timer->cordoned_ms > ARRIVAL_MS)
        return e;
    e = mem_zalloc(sizeof *e);
    if (!e || map_set(&d->timer->evictions, str_of(pod->uid), e, NULL) < 0) {
        mem_free(e);
        d->pass->arena->failed = true;
        d->timer->cordoned_ms = d->now_ms; /* so that the next reconcile still takes the pod */
        return NULL;
    }
    e->controller = d->pass->controller;
    return e;
}

static bool drain_pod(void *ctx, struct object *o)
{
    struct drain *d = ctx;
    struct arena scratch CLEANUP_ARENA;
    arena_init(&scratch, LIMIT_REQUEST_ARENA);
    const struct json *pod = object_json(o, &scratch);
    d->pass->arena->failed |= !pod;
    bool stays = !pod || ctl_pod_finished(pod) || upgrade_pod_belongs_to_node(pod);
    struct eviction *e = stays ? NULL : eviction_of(d, o);
    bool unmanaged = !o->controller_uid[0];
    if (!e)
        return true;
    if (!o->deleting && !e->call && d->now_ms >= e->retry_ms) {
        const char *why = unmanaged ? NULL : upgrade_budgets_charge(&d->budgets, pod);
        if (why) {
            str_shorten(e->refusal, sizeof e->refusal, str_of(why));
            e->retry_ms = d->now_ms + RETRY_MS;
        } else if (!d->pass->arena->failed) {
            evict(d, e, o, unmanaged);
        }
    }
    if (unmanaged && e->allowed && !o->deleting)
        return true;
    const char *refusal = o->deleting ? "" : e->refusal;
    /* The same pod each time, so that the status is not rewritten for nothing. */
    if (!d->remaining++ || (refusal[0] && !d->refusal[0]) ||
        (!refusal[0] == !d->refusal[0] && strcmp(o->uid, d->example->uid) < 0)) {
        d->example = o;
        d->refusal = refusal;
    }
    return true;
}

bool upgrade_cordons(const struct upgrade_pass *pass)
{
    return cache_count(pass->controller->nodes) > 1;
}

static void warn_once(struct upgrade_pass *pass, bool *reported, const char *reason,
                      const struct upgrade_node *n, const char *message)
{
    if (!*reported)
        plan_event_always(pass->plan, pass->upgrade, "Warning", reason, UPGRADE_COMPONENT,
                          upgrade_text(pass, "%s: %s", n->name, message));
    *reported = true;
}

/* NULL: nothing. */
static const char *what_remains(struct drain *d, const struct upgrade_node *n)
{
    struct upgrade_pass *pass = d->pass;
    const struct object *pod = d->example;
    if (pod && !d->refusal[0])
        return upgrade_text(pass, "waiting for pod %s/%s to terminate (pods left: %zu)",
                            pod->namespace, pod->name, d->remaining);
    const char *message =
        pod ? upgrade_text(pass, "cannot evict pod %s/%s yet (pods left: %zu): %s", pod->namespace,
                           pod->name, d->remaining, d->refusal)
            : upgrade_budgets_check_reboot(&d->budgets);
    if (message && d->now_ms - d->timer->cordoned_ms >= BLOCKED_MS)
        warn_once(pass, &d->timer->blocked_reported, "DrainBlocked", n, message);
    return message;
}

const char *upgrade_drain(struct upgrade_pass *pass, const struct upgrade_node *n)
{
    struct drain d = {.pass = pass,
                      .timer = upgrade_timer_of(pass, n),
                      .budgets = {.pass = pass, .node = n->name},
                      .now_ms = loop_now_ms(pass->controller->unit.client.loop),
                      .refusal = ""};
    if (!upgrade_cordons(pass))
        return NULL;
    if (!d.timer)
        return "cordoning";
    if (!n->unschedulable) {
        d.timer->cordoned = false;
        return "cordoning";
    }
    if (json_path_bool(pass->spec, "drain.skip", false))
        return NULL;
    if (!d.timer->cordoned)
        d.timer->cordoned_ms = d.now_ms;
    d.timer->cordoned = true;
    cache_index_each(pass->controller->pods, "node", n->name, drain_pod, &d);
    const char *message = what_remains(&d, n);
    if (!message)
        return NULL;
    int64_t timeout_s = json_path_i64(pass->spec, "drain.timeoutSeconds", -1);
    if (timeout_s < 0 || (d.now_ms - d.timer->since_ms) / 1000 < timeout_s)
        return message;
    warn_once(pass, &d.timer->timeout_reported, "DrainTimedOut", n, message);
    return NULL;
}
