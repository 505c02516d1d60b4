/* See remote_objects.h. */
#include "controlplane/controllers/objects/remote_objects.h"

#include "lib/base/limits.h"

enum { AFTER_REFUSAL_MS = 5000 };

static void on_page(void *objects, const struct client_reply *reply);

static void note_failure(struct remote_objects *l, const char *why)
{
    const char *text = l->failure
                           ? l->failure
                           : arena_printf(&l->arena, "listing %s: %s", json_cstr(l->resource), why);
    l->failure = text ? text : err_text(-E_NOMEM);
}

/* token: continues the list of the current resource, or "". */
static void request_page(struct remote_objects *l, const char *token)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    for (; l->resource; l->resource = l->resource->next, token = "") {
        const struct graph_resource *r = graph_get(l->unit->ctl->graph, json_str(l->resource));
        if (!r)
            continue;
        const struct client_request get = {
            .method = "GET",
            .path = graph_list_path(&a, r, l->namespace, LIMIT_LIST_CHUNK, token),
            .accept = GRAPH_METADATA_LIST};
        int rc = get.path ? client_do(&l->unit->client, &get, on_page, l, &l->call) : -E_NOMEM;
        if (rc == 0)
            return;
        note_failure(l, err_text(rc));
    }
    l->done = true;
    controller_enqueue(l->unit->controller, l->key);
}

static void start(void *objects)
{
    request_page(objects, "");
}

/* Another server's resourceVersion need not be a number. */
static int add_object(struct remote_objects *l, struct arena *a, const struct json *item)
{
    struct json *tree = json_new(a, JSON_OBJECT);
    struct json *meta = json_set(a, tree, "metadata", json_clone(a, json_get(item, "metadata")));
    struct remote_object *o = arena_alloc(&l->arena, sizeof *o);
    json_remove(meta, "resourceVersion");
    json_remove(meta, "annotations");
    json_set_cstr(a, meta, "namespace", l->namespace);
    if (!o || a->failed)
        return -E_NOMEM;
    *o = (struct remote_object){l->first, json_cstr(l->resource), NULL};
    int rc = object_new(tree, &o->object);
    if (rc == 0)
        l->first = o;
    return rc;
}

static void on_page(void *objects, const struct client_reply *reply)
{
    struct remote_objects *l = objects;
    struct arena a CLEANUP_ARENA;
    struct json *list = NULL;
    int rc = reply->rc;
    l->call = NULL;
    arena_init(&a, 4 * (size_t)LIMIT_REQUEST_ARENA);
    if (rc == 0)
        rc = json_parse(&a, reply->body, &json_options_trusted, &list, NULL);
    for (const struct json *i = json_first(json_get(list, "items")); i && rc == 0; i = i->next)
        rc = add_object(l, &a, i);
    /* As upstream: a resource that cannot be listed this way holds nothing. */
    if (rc < 0 && reply->status != 404 && reply->status != 405)
        note_failure(l, reply->rc < 0 ? reply->message : err_text(rc));
    const char *token = rc == 0 ? json_path_cstr(list, "metadata.continue") : "";
    if (!token[0])
        l->resource = l->resource->next;
    request_page(l, token);
}

int remote_objects_new(struct ctl_unit *u, const char *key, const char *ns, const char *refusal,
                       struct remote_objects **ret_objects)
{
    struct remote_objects *l = mem_zalloc(sizeof *l);
    const struct graph_resource *r;
    if (!l)
        return -E_NOMEM;
    arena_init(&l->arena, LIMIT_REQUEST_ARENA);
    activity_timer_init(u->client.loop, &l->start, &l->start_callback, start, l);
    l->unit = u;
    l->refusal = refusal ? arena_strdup(&l->arena, refusal) : NULL;
    l->key = arena_strdup(&l->arena, key);
    l->namespace = arena_strdup(&l->arena, ns);
    struct json *ids = json_new(&l->arena, JSON_ARRAY);
    LIST_EACH (r, &u->ctl->graph->resources, link) {
        if (r->type.origin == GRAPH_AGGREGATED && r->type.namespaced && r->type.verbs & SCHEMA_LIST)
            json_append(&l->arena, ids, json_new_cstr(&l->arena, r->id));
    }
    if (l->arena.failed) {
        remote_objects_free(l);
        return -E_NOMEM;
    }
    l->resource = json_first(ids);
    l->done = !l->resource;
    if (!l->done)
        loop_timer_set(u->client.loop, &l->start, refusal ? AFTER_REFUSAL_MS : 0);
    *ret_objects = l;
    return 0;
}

void remote_objects_free(void *objects)
{
    struct remote_objects *l = objects;
    if (!l)
        return;
    loop_timer_cancel(l->unit->client.loop, &l->start);
    if (l->call)
        client_cancel(&l->unit->client, l->call);
    for (const struct remote_object *o = l->first; o; o = o->next)
        object_unref(o->object);
    arena_done(&l->arena);
    mem_free(l);
}
