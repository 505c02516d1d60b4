/* Serves metrics.k8s.io by querying kubelets; nothing is stored. A get goes to the object's node.
 * For a list this file selects the relevant nodes, and the transport merges their responses. */
#include "controlplane/api/metrics/usage.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "controlplane/api/verbs/connect.h"
#include "controlplane/api/write.h"
#include "kube/machine_api/foreign_node.h"
#include "lib/codec/condition.h"
#include "lib/codec/json_format.h"
#include "lib/codec/selector.h"

enum { TARGET_BYTES = 16 * 1024 };

struct choice {
    struct api_request *r;
    bool of_nodes; /* else of pods */
    struct selector labels;
    struct selector_fields fields;
    const char *target;
    struct map seen; /* names of nodes */
    const struct api_proxy_target *first;
    bool failed; /* memory ran out */
};

static bool is_reachable(const struct json *node)
{
    return condition_is_true(node, "Ready") || condition_is_false(node, "Ready");
}

static void choose(struct choice *c, const struct json *node)
{
    struct api_proxy_target *to = is_reachable(node) ? arena_alloc(&c->r->arena, sizeof *to) : NULL;
    if (!to || connect_find_kubelet(c->r, node, to) < 0)
        return;
    to->target = c->target;
    to->gathered = true;
    to->next = c->first;
    c->first = to;
}

static bool selected(const struct choice *c, const struct json *object)
{
    return selector_matches(&c->labels, json_path(object, "metadata.labels")) &&
           selector_fields_match(&c->fields, object);
}

static bool look_at_node(void *ctx, struct store_value *v)
{
    struct choice *c = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *node = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    c->failed = json_parse(&a, store_value_bytes(v), &json_options_trusted, &node, NULL) < 0;
    if (!c->failed && (!c->of_nodes || selected(c, node)))
        choose(c, node);
    return !c->failed;
}

static bool look_at_pod(void *ctx, struct store_value *v)
{
    struct choice *c = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *pod = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    c->failed = json_parse(&a, store_value_text(v, &a), &json_options_trusted, &pod, NULL) < 0;
    struct str node = json_path_str(pod, "spec.nodeName");
    if (node.n && !map_has(&c->seen, node) && selected(c, pod)) {
        c->failed = map_set(&c->seen, node, c, NULL) < 0;
        choose(c, object_load(c->r->api, &a, "", "nodes", STR(""), node, NULL));
    }
    return !c->failed;
}

/* Of a namespace only those nodes are asked that have one of its pods. */
static void choose_nodes(struct choice *c)
{
    struct api_request *r = c->r;
    struct store_snapshot *snap = NULL;
    struct str from =
        object_key_of(&r->work, "", r->url.ns.n ? "pods" : "nodes", r->url.ns, STR(""));
    char *to = from.p ? arena_strndup(&r->work, from.p, from.n) : NULL;
    if (!to || store_snapshot_take(r->api->store, &snap) < 0) {
        c->failed = true;
        return;
    }
    to[from.n - 1] = '/' + 1;
    store_snapshot_range(snap, from, str_make(to, from.n), r->url.ns.n ? look_at_pod : look_at_node,
                         c);
    store_snapshot_release(snap);
    map_done(&c->seen, NULL);
}

/* The response of another kubelet has to be converted, which the transport does as it merges. */
static void query_node(struct choice *c, struct str name)
{
    const struct json *node = object_load(c->r->api, &c->r->work, "", "nodes", STR(""), name, NULL);
    if (node_is_foreign(node))
        choose(c, node);
    if (c->first)
        connect_hand_over(c->r, c->first);
    else
        connect_to_kubelet(c->r, name, c->target, NULL);
}

/* *node becomes the one that "spec.nodeName=NAME" names. */
static int read_selectors(struct choice *c, struct str *node, struct err *err)
{
    struct api_request *r = c->r;
    int rc = selector_parse(&r->work, url_param(&r->url, "labelSelector"), &c->labels, err);
    if (rc == 0)
        rc = selector_fields_parse(&r->work, url_param(&r->url, "fieldSelector"), &c->fields, err);
    for (uint32_t i = 0; rc == 0 && i < c->fields.count; i++) {
        const struct selector_field *f = &c->fields.terms[i];
        bool by_node = !c->of_nodes && str_is(f->field, "spec.nodeName");
        if (by_node && f->equal)
            *node = f->value;
        if (!by_node && !str_is(f->field, "metadata.name") &&
            !str_is(f->field, "metadata.namespace"))
            rc = err_set(err, E_BAD_REQUEST, "field label not supported: " STR_FMT,
                         STR_ARG(f->field));
    }
    return rc;
}

static void list_usage(struct choice *c)
{
    struct api_request *r = c->r;
    struct str node = STR("");
    struct err err = {0};
    if (read_selectors(c, &node, &err) < 0) {
        fail_bad_request(r, "%s", err.text);
        return;
    }
    if (node.n) {
        query_node(c, node);
        return;
    }
    choose_nodes(c);
    const char *empty =
        json_format_arena(&r->arena,
                          "{\"kind\":\"%sMetricsList\",\"apiVersion\":\"metrics.k8s.io/v1beta1\","
                          "\"metadata\":{},\"items\":[]}\n",
                          c->of_nodes ? "Node" : "Pod");
    if (c->failed || r->arena.failed)
        fail_memory(r);
    else if (c->first)
        connect_hand_over(r, c->first);
    else
        reply_bytes(r, 200, "application/json", str_of(empty));
}

static const char *target_of(struct api_request *r, bool of_nodes)
{
    const struct url_param passed[] = {
        {STR("namespace"), r->url.ns},
        {STR("name"), r->url.name},
        {STR("labelSelector"), url_param(&r->url, "labelSelector")},
        {STR("fieldSelector"), url_param(&r->url, "fieldSelector")},
        {STR("machine"),
         cstr_eq(r->user.name, USAGE_SAMPLER) ? url_param(&r->url, "machine") : STR("")},
    };
    struct buf target CLEANUP_BUF;
    buf_init(&target, TARGET_BYTES);
    buf_puts(&target, of_nodes ? "/usage/nodes" : "/usage/pods");
    for (size_t i = 0; i < sizeof passed / sizeof passed[0]; i++)
        if (passed[i].value.n)
            url_query_append(&target, passed[i].name.p, passed[i].value);
    return target.failed ? NULL : arena_strdup(&r->arena, buf_cstr(&target));
}

void connect_metrics(struct api_request *r)
{
    bool of_nodes = cstr_eq(schema_resource_name(r->resource), "nodes");
    struct choice c = {.r = r, .of_nodes = of_nodes, .target = target_of(r, of_nodes)};
    struct str node = r->url.name;
    if (!r->url.name.n) {
        list_usage(&c);
        return;
    }
    if (!of_nodes)
        node =
            json_path_str(object_load(r->api, &r->work, "", "pods", r->url.ns, r->url.name, NULL),
                          "spec.nodeName");
    if (node.n)
        query_node(&c, node);
    else
        fail_not_found(r, r->resource, r->url.name);
}
