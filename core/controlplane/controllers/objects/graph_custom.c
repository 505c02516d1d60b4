/* Keeps the graph's custom resources in step with the CRDs. See graph.h. */
#include "controlplane/controllers/objects/graph_int.h"
#include "kube/schema/gateway_api.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/condition.h"

const struct json *graph_served_version(const struct json *definition)
{
    const struct json *found = NULL;
    for (const struct json *v = json_first(json_path(definition, "spec.versions")); v; v = v->next)
        if (json_path_bool(v, "served", false) && (!found || json_path_bool(v, "storage", false)))
            found = v;
    return found;
}

static bool is_established(const struct json *definition)
{
    return condition_is_true(definition, "Established");
}

static int put_definition(struct graph *g, const struct json *definition)
{
    const struct json *spec = json_get(definition, "spec");
    const char *accepted = json_path_cstr(definition, "status.acceptedNames.kind");
    struct buf versions CLEANUP_BUF;
    buf_init(&versions, LIMIT_OBJECT_BYTES);
    for (const struct json *v = json_first(json_get(spec, "versions")); v; v = v->next)
        if (json_path_bool(v, "served", false))
            buf_printf(&versions, "%s%s", buf_len(&versions) ? " " : "", json_path_cstr(v, "name"));
    const struct graph_type type = {
        .origin = GRAPH_CUSTOM,
        .group = json_path_cstr(spec, "group"),
        .plural = json_path_cstr(spec, "names.plural"),
        .kind = accepted[0] ? accepted : json_path_cstr(spec, "names.kind"),
        .version = json_path_cstr(graph_served_version(definition), "name"),
        .versions = buf_cstr(&versions),
        .namespaced = str_is(json_path_str(spec, "scope"), "Namespaced"),
        .verbs = SCHEMA_GET | SCHEMA_LIST | SCHEMA_WATCH | SCHEMA_DELETE};
    return versions.failed ? -E_NOMEM : graph_put(g, &type);
}

/* o: NULL if there is no such CRD. A CRD's name is the id of its resource. */
static int follow_definition(struct graph *g, const char *name, const struct object *o)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const int built_in = gateway_api_find(str_of(name));
    const struct json *definition = object_read(o, &a);
    if (built_in >= 0 && !is_established(definition))
        definition = gateway_api_definition(&a, (size_t)built_in, false);
    if (a.failed)
        return -E_NOMEM;
    if (is_established(definition) && graph_served_version(definition))
        return put_definition(g, definition);
    struct graph_resource *r = graph_get(g, str_of(name));
    if (r && r->type.origin == GRAPH_CUSTOM)
        graph_remove(r, !o);
    return 0;
}

static void definition_changed(void *graph, struct object *old, struct object *new)
{
    const char *name = (new ? new : old)->name;
    int rc = follow_definition(graph, name, new);
    if (rc < 0)
        log_err("CRD %s: %s: its objects are not garbage collected until it changes", name,
                err_text(rc));
}

int graph_custom_start(struct graph *g)
{
    static const struct cache_handlers handlers = {.changed = definition_changed};
    int rc = cache_set_get(
        g->ctl->caches, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", &g->definitions);
    for (size_t i = 0; i < GATEWAY_API_KINDS && rc == 0; i++)
        rc = follow_definition(g, gateway_api_name(i), NULL);
    return rc < 0 ? rc : cache_listen(g->definitions, &handlers, g, &g->definitions_listener);
}
