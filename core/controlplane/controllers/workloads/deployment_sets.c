/* The ReplicaSets of a Deployment: which is today's, its revision, its size, which to forget. */
#include <stdio.h>
#include <stdlib.h>

#include "kube/client/plan_outcome.h"
#include "lib/codec/json_index.h"
#include "controlplane/controllers/workloads/deployment.h"
#include "controlplane/controllers/workloads/template.h"

enum { NAME_BYTES = 253, HISTORY_BYTES = 2000 };

int64_t set_i64(const struct ctl_item *set, const char *path)
{
    return json_path_i64(set->tree, path, 0);
}

int64_t rollout_sum(const struct rollout *r, const char *path)
{
    int64_t sum = 0;
    for (size_t i = 0; i < r->sets.count; i++)
        sum += set_i64(&r->sets.at[i], path);
    return sum;
}

struct search {
    struct arena *arena;
    const struct json *template; /* today's, plain */
};

static struct json *outline(void *ctx, struct arena *scratch, const struct object *o, struct json *set)
{
    const struct search *s = ctx;
    bool matches = json_equal(template_plain(scratch, json_path(set, "spec.template")), s->template);
    struct json *notes = json_path(set, "metadata.annotations"), *kept = json_new(scratch, JSON_OBJECT);
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(kept);
    (void)o;
    for (const struct json *n = json_first(notes); n; n = n->next)
        if (matches || rollout_own_annotation(n->key))
            json_index_set(&members, scratch, n->key, json_clone(scratch, n));
    json_set_path(scratch, set, "metadata.annotations", kept);
    json_remove(json_get(set, "spec"), "template");
    json_set_bool(scratch, set, "matches", matches);
    return json_clone(s->arena, set);
}

static int older(const void *pa, const void *pb)
{
    const struct ctl_item *a = pa, *b = pb;
    int64_t ta = ctl_time(json_path(a->tree, "metadata.creationTimestamp"));
    int64_t tb = ctl_time(json_path(b->tree, "metadata.creationTimestamp"));
    if (ta != tb)
        return ta < tb ? -1 : 1;
    return strcmp(a->object->name, b->object->name);
}

int rollout_claim_sets(struct rollout *r)
{
    struct search search = {r->arena, template_plain(r->arena, json_path(r->tree, "spec.template"))};
    const struct ctl_claimant who = {
        .cache = r->ctl->sets,
        .group = "apps",
        .resource = "replicasets",
        .owner = r->tree,
        .api_version = "apps/v1",
        .kind = "Deployment",
        .selector = json_path(r->tree, "spec.selector"),
    };
    int rc = ctl_claim(r->plan, &who, outline, &search, &r->sets);
    if (rc < 0 || !r->sets.count)
        return rc;
    qsort(r->sets.at, r->sets.count, sizeof r->sets.at[0], older);
    for (size_t i = 0; i < r->sets.count && !r->current; i++) /* the oldest, as upstream picks on a tie */
        if (json_path_bool(r->sets.at[i].tree, "matches", false))
            r->current = &r->sets.at[i];
    return 0;
}

int64_t rollout_revision_of(const struct json *object)
{
    int64_t v = 0;
    struct json *notes = json_path(object, "metadata.annotations");
    if (str_to_i64(json_str(json_get(notes, DEPLOYMENT_REVISION)), &v) < 0)
        return 0;
    return v;
}

static int64_t next_revision(const struct rollout *r, bool with_current)
{
    int64_t most = 0;
    for (size_t i = 0; i < r->sets.count; i++) {
        if (!with_current && &r->sets.at[i] == r->current)
            continue;
        int64_t v = rollout_revision_of(r->sets.at[i].tree);
        most = v > most ? v : most;
    }
    return most < INT64_MAX ? most + 1 : most;
}

/* True: it changed. */
static bool set_note(struct rollout *r, struct json *object, const char *key, int64_t v)
{
    struct json *notes = json_object_at(r->arena, json_object_at(r->arena, object, "metadata"), "annotations");
    char text[32];
    snprintf(text, sizeof text, "%lld", (long long)v);
    bool changed = !str_is(json_str(json_get(notes, key)), text);
    json_set_cstr(r->arena, notes, key, text);
    return changed;
}

static bool note_size(struct rollout *r, struct json *set)
{
    bool changed = set_note(r, set, DEPLOYMENT_DESIRED, r->replicas);
    return set_note(r, set, DEPLOYMENT_MAX, r->replicas + r->max_surge) || changed;
}

/* The Deployment carries the revision of its current set; by way of its status, which is no new generation. */
static void note_revision(struct rollout *r, int64_t revision)
{
    struct arena *a = r->arena;
    if (rollout_revision_of(r->tree) == revision)
        return;
    set_note(r, r->tree, DEPLOYMENT_REVISION, revision);
    char *path = ctl_object_path(a, "apps", "v1", "deployments", r->tree, "status");
    if (path)
        plan_update(r->plan, path, r->tree, r->ctl->deployments);
    r->waiting = true; /* its new resourceVersion must be seen before its status is written */
}

bool rollout_own_annotation(struct str key)
{
    return str_is(key, "kubectl.kubernetes.io/last-applied-configuration") || str_is(key, DEPLOYMENT_REVISION) ||
           str_is(key, DEPLOYMENT_HISTORY) || str_is(key, DEPLOYMENT_DESIRED) || str_is(key, DEPLOYMENT_MAX) ||
           str_is(key, DEPLOYMENT_ROLLBACK);
}

static bool copy_annotations(struct rollout *r, struct json *set)
{
    struct json *notes = json_object_at(r->arena, json_object_at(r->arena, set, "metadata"), "annotations");
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(notes);
    bool changed = false;
    for (struct json *n = json_first(json_path(r->tree, "metadata.annotations")); n; n = n->next) {
        if (rollout_own_annotation(n->key) || str_eq(json_str(json_index_get(&members, n->key)), json_str(n)))
            continue;
        json_index_set(&members, r->arena, n->key, json_new_str(r->arena, json_str(n)));
        changed = true;
    }
    return changed;
}

/* Writes what may have changed in its outline. The resourceVersion makes the patch conditional. */
static void update_set(struct rollout *r, const struct ctl_item *set)
{
    static const char *const paths[] = {"metadata.resourceVersion", "metadata.annotations", "spec.replicas",
                                        "spec.minReadySeconds"};
    struct arena *a = r->arena;
    struct json *patch = json_new(a, JSON_OBJECT);
    char *path = ctl_object_path(a, "apps", "v1", "replicasets", set->tree, NULL);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++)
        if (json_path(set->tree, paths[i]))
            json_set_path(a, patch, paths[i], json_clone(a, json_path(set->tree, paths[i])));
    if (path)
        plan_patch(r->plan, path, "application/merge-patch+json", patch, r->ctl->sets, PLAN_TOLERATE_NOTHING);
    r->waiting = true;
}

/* The set that becomes current again after a rollback gets a new revision and keeps its old ones
 * in the history annotation. */
static void renew_current(struct rollout *r)
{
    struct json *set = r->current->tree;
    int64_t next = next_revision(r, false), have = rollout_revision_of(set);
    bool changed = copy_annotations(r, set);

    if (have < next) {
        struct json *notes = json_path(set, "metadata.annotations");
        const char *history = json_cstr(json_get(notes, DEPLOYMENT_HISTORY));
        char *text = arena_printf(r->arena, "%s%s%lld", history, history[0] ? "," : "", (long long)have);
        while (text && strlen(text) > HISTORY_BYTES) /* the oldest go */
            text = strchr(text, ',') + 1;
        if (have > 0 && text)
            json_set_cstr(r->arena, notes, DEPLOYMENT_HISTORY, text);
        set_note(r, set, DEPLOYMENT_REVISION, next);
        have = next;
        changed = true;
    }
    if (json_path_i64(set, "spec.minReadySeconds", 0) != r->min_ready_s) {
        json_set_i64(r->arena, json_get(set, "spec"), "minReadySeconds", r->min_ready_s);
        changed = true;
    }
    if (changed)
        update_set(r, r->current);
    note_revision(r, have);
}

/* Another set has the name already: a different template must get a different one. */
static bool name_taken(struct rollout *r, const char *name)
{
    const char *ns = json_path_cstr(r->tree, "metadata.namespace");
    if (!cache_get(r->ctl->sets, ns, name))
        return false;
    struct arena *a = r->arena;
    json_set_i64(a, json_object_at(a, r->tree, "status"), "collisionCount",
                 json_path_i64(r->tree, "status.collisionCount", 0) + 1);
    char *path = ctl_object_path(a, "apps", "v1", "deployments", r->tree, "status");
    if (path)
        plan_update(r->plan, path, r->tree, r->ctl->deployments);
    r->waiting = true;
    return true;
}

static int64_t first_size(const struct rollout *r)
{
    if (cstr_eq(json_path_cstr(r->tree, "spec.strategy.type"), "Recreate"))
        return r->replicas;
    int64_t room = r->replicas + r->max_surge - rollout_sum(r, "spec.replicas");
    if (room < 0)
        room = 0;
    return room < r->replicas ? room : r->replicas;
}

static void make_current(struct rollout *r)
{
    struct arena *a = r->arena;
    const char *name = json_path_cstr(r->tree, "metadata.name");
    const char *ns = json_path_cstr(r->tree, "metadata.namespace");
    struct json *template = json_clone(a, json_path(r->tree, "spec.template"));
    char *hash = template_hash(a, template, json_path_i64(r->tree, "status.collisionCount", 0));
    char *set_name = hash ? template_name(a, name, NAME_BYTES - 1 - strlen(hash), hash) : NULL;
    char *path = client_path(a, "apps", "v1", ns, "replicasets", NULL, NULL);
    int64_t revision = next_revision(r, true), size = first_size(r);

    if (!set_name || !path || name_taken(r, set_name))
        return;
    struct json *set = json_new(a, JSON_OBJECT), *meta = json_object_at(a, set, "metadata");
    struct json *spec = json_object_at(a, set, "spec"), *selector;
    json_set_cstr(a, set, "apiVersion", "apps/v1");
    json_set_cstr(a, set, "kind", "ReplicaSet");
    json_set_cstr(a, meta, "name", set_name);
    json_set_cstr(a, meta, "namespace", ns);
    struct json *template_meta = json_object_at(a, template, "metadata");
    json_set_cstr(a, json_object_at(a, template_meta, "labels"), DEPLOYMENT_HASH, hash);
    json_set(a, meta, "labels", json_clone(a, json_get(template_meta, "labels")));
    json_append(a, json_array_at(a, meta, "ownerReferences"),
                ctl_owner_reference(a, "apps/v1", "Deployment", name, r->object->uid));
    json_set_i64(a, spec, "replicas", size);
    if (r->min_ready_s)
        json_set_i64(a, spec, "minReadySeconds", r->min_ready_s);
    selector = json_set(a, spec, "selector", json_clone(a, json_path(r->tree, "spec.selector")));
    json_set_cstr(a, json_object_at(a, selector, "matchLabels"), DEPLOYMENT_HASH, hash);
    json_set(a, spec, "template", template);
    copy_annotations(r, set);
    set_note(r, set, DEPLOYMENT_REVISION, revision);
    note_size(r, set);
    bool failed_before = rollout_creating(r, set_name);
    plan_create(r->plan, path, set, r->ctl->sets, PLAN_TOLERATE_NOTHING);
    char *failed = arena_printf(a, "Failed to create new replica set \"%s\"", set_name);
    plan_event_failed(r->plan, r->tree, "ReplicaSetCreateError", DEPLOYMENT_COMPONENT, failed ? failed : "");
    plan_may_be_refused(r->plan);
    if (size > 0) {
        char *message = arena_printf(a, "Scaled up replica set %s from 0 to %lld", set_name, (long long)size);
        plan_event(r->plan, r->tree, "Normal", "ScalingReplicaSet", DEPLOYMENT_COMPONENT, message);
    }
    r->waiting = true;
    if (failed_before)
        return; /* the status was just written; the rest when the set is seen */
    plan_barrier(r->plan);
    rollout_created(r, set_name);
    note_revision(r, revision);
}

void rollout_ensure_current(struct rollout *r)
{
    if (r->current)
        renew_current(r);
    else
        make_current(r);
}

void rollout_scale(struct rollout *r, struct ctl_item *set, int64_t replicas)
{
    int64_t have = set_i64(set, "spec.replicas");
    json_set_i64(r->arena, json_get(set->tree, "spec"), "replicas", replicas);
    if (note_size(r, set->tree) || replicas != have)
        update_set(r, set);
    if (replicas == have)
        return;
    char *message = arena_printf(r->arena, "Scaled %s replica set %s from %lld to %lld",
                                 replicas > have ? "up" : "down", set->object->name,
                                 (long long)have, (long long)replicas);
    plan_event(r->plan, r->tree, "Normal", "ScalingReplicaSet", DEPLOYMENT_COMPONENT, message);
}

static int by_revision(const void *pa, const void *pb)
{
    int64_t a = rollout_revision_of((*(struct ctl_item *const *)pa)->tree);
    int64_t b = rollout_revision_of((*(struct ctl_item *const *)pb)->tree);
    return (a > b) - (a < b);
}

void rollout_cleanup(struct rollout *r)
{
    int64_t keep = json_path_i64(r->tree, "spec.revisionHistoryLimit", 10);
    struct ctl_item **old = arena_alloc(r->arena, (r->sets.count + 1) * sizeof *old);
    size_t count = 0;

    for (size_t i = 0; i < r->sets.count && old; i++) {
        struct ctl_item *set = &r->sets.at[i];
        if (set != r->current && !set->object->deleting)
            old[count++] = set;
    }
    if (!old || (int64_t)count <= keep)
        return;
    qsort(old, count, sizeof old[0], by_revision);
    for (size_t i = 0; i < count - (size_t)keep; i++) {
        if (set_i64(old[i], "status.replicas") || set_i64(old[i], "spec.replicas") ||
            json_path_i64(old[i]->tree, "metadata.generation", 0) >
                set_i64(old[i], "status.observedGeneration"))
            continue;
        char *path = ctl_object_path(r->arena, "apps", "v1", "replicasets", old[i]->tree, NULL);
        if (path)
            plan_delete(r->plan, path, old[i]->object, NULL, r->ctl->sets);
    }
}
