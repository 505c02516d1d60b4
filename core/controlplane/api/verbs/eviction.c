/*
 * Eviction of a pod: a DELETE that asks the disruption budgets of its namespace first
 * (pkg/registry/core/pod/storage/eviction.go). What a budget allows is taken from it in the command that
 * ends the pod, so that no two evictions spend the same allowance; the disruption controller counts it
 * anew when it sees the pod go.
 */
#include "controlplane/api/admission/webhook/webhook.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/write.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"

enum { DISRUPTED_MOST = 2000, RETRY_S = 10 };

/* ---- the request ---- */

static void evict_admitted(struct write *w)
{
    struct api_request *r = w->r;
    struct buf body CLEANUP_BUF;
    buf_init(&body, LIMIT_BODY_BYTES);
    const struct json *options = json_get(w->view, "deleteOptions");
    if (options)
        json_write(&body, options);
    r->body = options ? arena_str(&r->arena, buf_str(&body)) : STR("");
    r->content_type = STR("application/json");
    if (body.failed || (options && !r->body.p)) {
        fail_memory(r);
        return;
    }
    rest_delete(r);
}

static void admit_eviction(struct api_request *r)
{
    struct write *w = write_new(r, resource_main(r->resource), r->url.ns, r->url.name);
    if (!w)
        return;
    w->view = json_clone(w->a, r->state);
    if (!w->view) {
        fail_memory(r);
        return;
    }
    w->show_view = manager_show_posted;
    w->again = admit_eviction;
    if (hooks_ask(w, "CREATE", evict_admitted) == 0)
        evict_admitted(w);
}

void eviction_handle(struct api_request *r)
{
    struct json *eviction;
    if (body_read(r, &r->arena, r->resource, &eviction) != 0 ||
        body_check_names(r, eviction, "Eviction") != 0)
        return;
    r->kind = kind_find(resource_main(r->resource));
    r->state = eviction; /* until rest_delete */
    admit_eviction(r);
}

bool eviction_is(const struct api_request *r)
{
    return cstr_eq(schema_resource_subresource(r->resource), "eviction");
}

/* ---- budgets ---- */

struct budget {
    struct write *w;
    struct json *tree; /* as stored */
    struct str key;
    int64_t revision;
    size_t count; /* that select the pod */
    bool failed;
};

static bool look_at_budget(void *ctx, struct store_value *v)
{
    struct budget *b = ctx;
    struct arena *a = b->w->a;
    struct json *tree;
    struct selector selector;
    int rc = json_parse(a, store_value_bytes(v), NULL, &tree, NULL);
    if (rc == 0)
        rc = selector_from_object(a, json_path(tree, "spec.selector"), &selector, NULL);
    b->failed = b->failed || rc == -E_NOMEM;
    if (rc < 0 || !selector_matches(&selector, json_path(b->w->old, "metadata.labels")))
        return !b->failed;
    b->count++;
    b->tree = tree;
    b->key = arena_str(a, store_value_key(v));
    b->revision = v->mod_revision;
    return true;
}

static int find_budget(struct budget *b)
{
    struct write *w = b->w;
    struct store_snapshot *snap;
    struct str from = object_key_of(w->a, "policy", "poddisruptionbudgets", w->ns, STR(""));
    char *to = from.p ? arena_strndup(w->a, from.p, from.n) : NULL;
    if (!to || store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    to[from.n - 1] = '/' + 1;
    store_snapshot_range(snap, from, str_make(to, from.n), look_at_budget, b);
    store_snapshot_release(snap);
    return b->failed || w->a->failed ? fail_memory(w->r) : 0;
}

/* 429, with the budget as its cause. */
static int refuse(struct budget *b, int retry_s, const char *cause)
{
    struct arena *a = &b->w->r->arena;
    struct json *details = json_new(a, JSON_OBJECT), *c = json_new(a, JSON_OBJECT);
    json_set_cstr(a, c, "reason", "DisruptionBudget");
    json_set_cstr(a, c, "message", cause ? cause : "");
    json_append(a, json_array_at(a, details, "causes"), c);
    if (retry_s)
        json_set_i64(a, details, "retryAfterSeconds", retry_s);
    return fail_status(b->w->r, 429, "TooManyRequests", details,
                       "Cannot evict pod as it would violate the pod's disruption budget.");
}

/* After a failed sync the counts are those of an earlier one. */
static const char *why_exhausted(struct arena *a, const struct json *budget)
{
    const struct json *condition = condition_find(budget, "DisruptionAllowed");
    const char *name = json_path_cstr(budget, "metadata.name");
    const long long healthy = json_path_i64(budget, "status.currentHealthy", 0),
                    wanted = json_path_i64(budget, "status.desiredHealthy", 0);
    if (str_is(json_path_str(condition, "reason"), "SyncFailed"))
        return arena_printf(a, "The disruption budget %s does not allow evicting pods currently because it failed sync: %s",
                            name, json_path_cstr(condition, "message"));
    if (healthy <= wanted)
        return arena_printf(a, "The disruption budget %s needs %lld healthy pods and has %lld currently", name, wanted, healthy);
    return arena_printf(a, "The disruption budget %s does not allow evicting pods currently", name);
}

static int check_budget(struct budget *b)
{
    struct arena *a = b->w->a;
    const struct json *status = json_get(b->tree, "status");
    const char *name = json_path_cstr(b->tree, "metadata.name");
    int64_t allowed = json_path_i64(status, "disruptionsAllowed", 0);
    if (json_path_i64(status, "observedGeneration", 0) < json_path_i64(b->tree, "metadata.generation", 0))
        return refuse(b, RETRY_S, arena_printf(a, "The disruption budget %s is still being processed by the server.", name));
    if (allowed < 0 || json_count(json_get(status, "disruptedPods")) > DISRUPTED_MOST)
        return fail_forbidden(b->w->r, schema_resource_find(STR("policy"), STR("v1"), STR("poddisruptionbudgets")),
                              str_of(name),
                              allowed < 0 ? "pdb disruptions allowed is negative"
                                          : "DisruptedPods map too big - too many evictions not confirmed by PDB controller");
    return allowed == 0 ? refuse(b, 0, why_exhausted(a, b->tree)) : 0;
}

/* Takes one disruption from the budget, in the pod's own command. */
static int spend(struct budget *b)
{
    struct write *w = b->w;
    struct buf text CLEANUP_BUF;
    char now[TIME_TEXT];
    struct json *status = json_object_at(w->a, b->tree, "status");
    buf_init(&text, LIMIT_OBJECT_BYTES);
    time_format(w->now_us, now);
    json_set_i64(w->a, status, "disruptionsAllowed", json_path_i64(status, "disruptionsAllowed", 0) - 1);
    struct json *condition = condition_find(b->tree, "DisruptionAllowed");
    if (condition && json_path_i64(status, "disruptionsAllowed", 0) == 0) {
        const struct condition_update update = {
            .type = "DisruptionAllowed", .status = "False", .reason = "InsufficientPods",
            .message = json_path_cstr(condition, "message"), .now = now};
        condition_set(w->a, status, &update);
    }
    json_set_key(w->a, json_object_at(w->a, status, "disruptedPods"), w->name, json_new_cstr(w->a, now));
    json_write(&text, b->tree);
    struct str value = text.failed ? (struct str){NULL, 0} : arena_str(w->a, buf_str(&text));
    if (!value.p || w->a->failed)
        return fail_memory(w->r);
    write_compare(w, b->key, b->revision);
    write_put(w, b->key, value);
    return 0;
}

static bool is_ready(const struct json *pod)
{
    return str_is(json_path_str(condition_find(pod, "Ready"), "status"), "True");
}

/* A pod that is not ready is no loss, where its budget says so or has enough others. */
static bool counts_not(const struct budget *b)
{
    const struct json *status = json_get(b->tree, "status");
    int64_t wanted = json_path_i64(status, "desiredHealthy", 0);
    if (is_ready(b->w->old))
        return false;
    return str_is(json_path_str(b->tree, "spec.unhealthyPodEvictionPolicy"), "AlwaysAllow") ||
           (wanted > 0 && json_path_i64(status, "currentHealthy", 0) >= wanted);
}

int eviction_admit(struct write *w)
{
    const char *phase = json_path_cstr(w->old, "status.phase");
    struct budget b = {.w = w};
    if (cstr_eq(phase, "Succeeded") || cstr_eq(phase, "Failed") || cstr_eq(phase, "Pending") ||
        !json_absent(json_path(w->old, "metadata.deletionTimestamp")))
        return 0;
    int rc = find_budget(&b);
    if (rc != 0 || b.count == 0)
        return rc;
    if (b.count > 1)
        return fail_status(w->r, 500, NULL, NULL,
                           "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support.");
    if (counts_not(&b))
        return 0;
    rc = check_budget(&b);
    return rc || w->r->dry_run ? rc : spend(&b);
}

/* Why it ends, for those who look at its status (KEP-3329). */
void eviction_mark(struct write *w)
{
    const struct condition_update update = {
        .type = "DisruptionTarget", .status = "True", .reason = "EvictionByEvictionAPI",
        .message = "Eviction API: evicting", .now = w->now};
    condition_set(w->a, json_object_at(w->a, w->object, "status"), &update);
}

void eviction_answer(struct api_request *r)
{
    struct json *s = status_object(&r->arena, 201, NULL, NULL);
    if (s)
        reply_tree(r, 201, s);
    else
        fail_memory(r);
}
