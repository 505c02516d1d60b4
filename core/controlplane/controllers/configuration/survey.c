/* Each node's state. See rollout.h. */
#include <stdlib.h>

#include "controlplane/controllers/configuration/rollout.h"
#include "kube/machine_api/foreign_node.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/port/crypto.h"

#define RETRY_ANNOTATION "machine.keelson.dev/retry"

/* ---- summaries ---- */

struct summary {
    int64_t resource_version;
    char text[];
};

static void copy_path(struct arena *a, struct json *to, const struct json *from, const char *path)
{
    if (json_path(from, path))
        json_set_path(a, to, path, json_clone(a, json_path(from, path)));
}

static struct summary *summarize(const struct object *o)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *whole = object_json(o, &a), *part = json_new(&a, JSON_OBJECT);
    json_remove(json_path(whole, "status.configuration"), "effective");
    copy_path(&a, part, whole, "metadata.name");
    copy_path(&a, part, whole, "metadata.uid");
    copy_path(&a, part, whole, "metadata.resourceVersion");
    copy_path(&a, part, whole, "metadata.labels");
    copy_path(&a, part, whole, "spec.configuration");
    copy_path(&a, part, whole, "status.configuration");
    copy_path(&a, part, whole, "status.nodeInfo.containerRuntimeVersion");
    json_set_str(&a, part, "ready", json_path_str(condition_find(whole, "Ready"), "status"));
    CLEANUP_FREE char *text = a.failed ? NULL : ctl_text(part);
    struct summary *s = text ? mem_alloc(sizeof *s + strlen(text) + 1) : NULL;
    if (s) {
        s->resource_version = o->resource_version;
        memcpy(s->text, text, strlen(text) + 1);
    }
    return s;
}

/* NULL: out of memory. */
static struct json *summary_of(struct map *summaries, struct arena *a, const struct object *o)
{
    struct summary *s = map_get(summaries, str_of(o->name));
    void *old = NULL;
    if (!s || s->resource_version != o->resource_version) {
        s = summarize(o);
        if (!s || map_set(summaries, str_of(o->name), s, &old) < 0) {
            mem_free(s);
            return NULL;
        }
        mem_free(old);
    }
    return ctl_tree(a, s->text);
}

/* ---- causes ---- */

const struct json *configuration_find(const struct configuration_survey *s, struct str name)
{
    const struct node_configuration *c = map_get(&s->by_name, name);
    return c ? c->object : NULL;
}

bool configuration_has_cause(const struct json *causes, struct str name)
{
    for (const struct json *cause = json_first(causes); cause; cause = cause->next)
        if (str_eq(json_str(cause), name))
            return true;
    return false;
}

const struct json *configuration_requested(const struct configuration_node *n)
{
    return json_path(n->machine, "spec.configuration.causes");
}

const char *configuration_retry_of(const struct configuration_survey *s,
                                   const struct configuration_node *n, const struct json *causes)
{
    uint8_t digest[SHA256_BYTES];
    char text[17] = "";
    for (const struct json *cause = json_first(causes); cause; cause = cause->next) {
        const struct node_configuration *c = map_get(&s->by_name, json_str(cause));
        const struct json *meta = c ? json_get(c->object, "metadata") : NULL;
        const struct json *layer = c && node_configuration_selects(c, n->node) ? meta : NULL;
        const char *entry =
            arena_printf(s->arena, "%s %s %lld %d %s", text, json_path_cstr(layer, "uid"),
                         (long long)json_path_i64(layer, "generation", 0),
                         node_configuration_is_for_control_plane(n->node),
                         json_cstr(json_get(json_get(meta, "annotations"), RETRY_ANNOTATION)));
        sha256_of(str_of(entry), digest);
        hex_encode(text, digest, sizeof text / 2);
    }
    const char *copy = arena_strdup(s->arena, text);
    return copy ? copy : "";
}

static bool runs(const struct json *sources, const struct json *object)
{
    for (const struct json *source = json_first(sources); source; source = source->next)
        if (str_eq(json_path_str(source, "uid"), json_path_str(object, "metadata.uid")))
            return json_path_i64(source, "generation", 0) ==
                   json_path_i64(object, "metadata.generation", 0);
    return false;
}

/* If the layers are the same and only the node's role has changed, all of them count. */
static struct json *find_causes(const struct configuration_survey *s,
                                const struct configuration_node *n)
{
    struct arena *a = s->arena;
    const struct json *sources = json_path(n->machine, "status.configuration.sources");
    struct json *causes = json_new(a, JSON_ARRAY), *all = json_new(a, JSON_ARRAY);
    for (const struct node_configuration *c = s->set.first; c; c = c->next)
        if (node_configuration_selects(c, n->node))
            json_append(a, runs(sources, c->object) ? all : causes,
                        json_new_str(a, json_path_str(c->object, "metadata.name")));
    for (const struct json *source = json_first(sources); source; source = source->next) {
        struct str name = json_path_str(source, "name");
        if (!configuration_has_cause(all, name) && !configuration_has_cause(causes, name))
            json_append(a, causes, json_new_str(a, name));
    }
    return json_count(causes) ? causes : all;
}

const struct configuration_node *configuration_blocker(const struct configuration_survey *s,
                                                       const struct configuration_node *n)
{
    for (const struct configuration_node *const *f = s->failed; *f; f++)
        for (const struct json *cause = json_first(n->causes); cause; cause = cause->next)
            if (configuration_has_cause(configuration_requested(*f), json_str(cause)))
                return *f;
    return NULL;
}

/* ---- states ---- */

static bool any_exists(const struct configuration_survey *s, const struct json *causes)
{
    for (const struct json *cause = json_first(causes); cause; cause = cause->next)
        if (configuration_find(s, json_str(cause)))
            return true;
    return false;
}

/* Once the causes are gone there is nothing to correct or annotate, so any change is a retry. */
static bool has_failed(const struct configuration_survey *s, const struct configuration_node *n)
{
    const struct json *request = json_path(n->machine, "spec.configuration");
    const char *outcome = node_configuration_outcome(n->machine);
    bool failed = outcome ? cstr_eq(outcome, "Refused") || cstr_eq(outcome, "Reverted")
                          : json_path_bool(request, "expired", false);
    const struct json *causes = configuration_requested(n);
    return failed &&
           (any_exists(s, causes) || str_is(json_path_str(request, "revision"), n->revision)) &&
           str_is(json_path_str(request, "retry"), configuration_retry_of(s, n, causes));
}

static void classify(struct configuration_survey *s, struct configuration_node *n)
{
    const struct json *status = json_path(n->machine, "status.configuration");
    struct str ready = json_path_str(n->node, "ready");
    n->ready = str_is(ready, "True");
    n->reachable = status && (n->ready || str_is(ready, "False"));
    node_configurations_revision(&s->set, n->node, n->revision);
    /* A trial has no request if the NodeMachine was deleted during it. */
    bool on_trial = str_is(json_path_str(status, "phase"), "Trial");
    if (node_configuration_in_progress(n->machine) ||
        (on_trial && n->reachable && !json_path(n->machine, "spec.configuration")))
        n->state = CONFIGURATION_NODE_BUSY;
    else if (!on_trial && str_is(json_path_str(status, "revision"), n->revision))
        n->state = CONFIGURATION_NODE_CURRENT;
    else
        n->state = has_failed(s, n) ? CONFIGURATION_NODE_FAILED : CONFIGURATION_NODE_PENDING;
    if (n->state == CONFIGURATION_NODE_CURRENT)
        return;
    n->causes = find_causes(s, n);
    if (n->state == CONFIGURATION_NODE_PENDING)
        return;
    /* During a trial the node reports the new layers, so only its request tells what is new. */
    const struct json *requested = configuration_requested(n);
    if (str_is(json_path_str(n->machine, "spec.configuration.revision"), n->revision))
        n->causes = json_new(s->arena, JSON_ARRAY);
    for (const struct json *cause = json_first(requested); cause; cause = cause->next)
        if (!configuration_has_cause(n->causes, json_str(cause)))
            json_append(s->arena, n->causes, json_clone(s->arena, cause));
}

struct walk {
    struct configuration_controller *controller;
    struct configuration_survey *survey;
    int rc;
};

static bool add_configuration(void *ctx, struct object *o)
{
    struct walk *w = ctx;
    w->rc = node_configurations_add(&w->survey->set, object_json(o, w->survey->arena));
    return w->rc == 0;
}

static bool add_node(void *ctx, struct object *o)
{
    struct walk *w = ctx;
    struct configuration_controller *c = w->controller;
    struct configuration_survey *s = w->survey;
    const struct object *machine = cache_get(c->machines, "", o->name);
    struct json *node = summary_of(&c->node_summaries, s->arena, o);
    if (node_is_foreign(node))
        return true;
    struct configuration_node *n = &s->nodes[s->node_count++];
    n->name = o->name;
    n->node = node;
    n->machine = machine ? summary_of(&c->machine_summaries, s->arena, machine) : NULL;
    if (!n->node || (machine && !n->machine))
        w->rc = -E_NOMEM;
    else
        classify(s, n);
    return w->rc == 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct configuration_node *)a)->name,
                  ((const struct configuration_node *)b)->name);
}

int configuration_survey(struct configuration_controller *c, struct configuration_survey *s)
{
    struct walk w = {.controller = c, .survey = s};
    size_t room = cache_count(c->nodes) + 1, failed = 0;
    s->set.arena = s->arena;
    s->nodes = arena_zalloc(s->arena, room * sizeof *s->nodes);
    s->failed = arena_zalloc(s->arena, room * sizeof(struct configuration_node *));
    if (!s->nodes || !s->failed)
        return -E_NOMEM;
    cache_each(c->configurations, add_configuration, &w);
    for (struct node_configuration *at = s->set.first; at && w.rc == 0; at = at->next)
        w.rc = map_set(&s->by_name, json_path_str(at->object, "metadata.name"), at, NULL);
    if (w.rc == 0)
        cache_each(c->nodes, add_node, &w);
    if (w.rc < 0 || s->arena->failed)
        return w.rc < 0 ? w.rc : -E_NOMEM;
    qsort(s->nodes, s->node_count, sizeof *s->nodes, by_name);
    for (const struct configuration_node *n = s->nodes; n < s->nodes + s->node_count; n++) {
        if (n->state == CONFIGURATION_NODE_BUSY && !s->busy)
            s->busy = n;
        if (n->state == CONFIGURATION_NODE_FAILED)
            s->failed[failed++] = n;
    }
    return 0;
}
