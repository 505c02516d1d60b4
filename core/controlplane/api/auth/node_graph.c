/*
 * See node_graph.h. An edge is (node, kind, namespace, name) with the number of pods that make it,
 * so a question is one look-up however many pods there are. A pod's spec is fixed once it is bound,
 * except for ephemeral containers and allocated claims: only pods with those are read again.
 *
 * A pod that finds no memory makes no edges: its node is refused what it asks for.
 */
#include "controlplane/api/auth/node_graph.h"

#include "controlplane/api/auth/volume_secrets.h"
#include "lib/base/log.h"
#include "lib/base/map.h"
#include "lib/base/mem.h"
#include "kube/client/selector_index.h"
#include "lib/codec/json_lazy.h"

#define PODS "/core/pods/"

enum { EDGE_KEY = 1024, POD_BYTES = 8 * 1024 * 1024 };

struct edge {
    struct selector_index_entry *of_node; /* in node_graph.claims */
    uint32_t pods, key_size;
    char key[];
};

struct pod {
    int64_t create_revision;
    size_t count;
    struct edge *edges[];
};

struct node_graph {
    struct store_watch *watch;
    struct map pods, edges; /* by pod_key; by edge key */
    struct selector_index claims; /* the edges to claims, by node */
    struct store *store;
    struct volume_secrets *volume_secrets; /* NULL until it is first needed */
};

static struct str edge_key(char text[EDGE_KEY], struct str node, int what, struct str ns,
                           struct str name)
{
    char *p = text;
    if (node.n + ns.n + name.n + 3 > EDGE_KEY)
        return (struct str){NULL, 0};
    *p++ = (char)what;
    memcpy(p, node.p, node.n);
    p += node.n;
    *p++ = '/';
    memcpy(p, ns.p, ns.n);
    p += ns.n;
    *p++ = '/';
    memcpy(p, name.p, name.n);
    return str_make(text, (size_t)(p - text) + name.n);
}

bool node_graph_reaches(const struct node_graph *g, struct str node, enum node_reach what,
                        struct str ns, struct str name)
{
    char text[EDGE_KEY];
    struct str key = edge_key(text, node, what, ns, name);
    return key.p && map_has(&g->edges, key);
}

struct secret_search {
    const struct volume_secrets *index;
    struct str node, ns, name;
    bool found;
};

static void search_claim(void *ctx, void *item)
{
    struct secret_search *s = ctx;
    const struct edge *e = item;
    size_t skipped = 1 + s->node.n + 1; /* see edge_key */
    s->found = s->found || volume_secrets_has(s->index, str_make(e->key + skipped, e->key_size - skipped), s->ns, s->name);
}

bool node_graph_reaches_volume_secret(struct node_graph *g, struct str node, struct str ns, struct str name)
{
    char text[EDGE_KEY];
    if (!str_copy(text, sizeof text, node) || !selector_index_count(&g->claims, text))
        return false;
    int rc = g->volume_secrets ? 0 : volume_secrets_new(g->store, &g->volume_secrets);
    if (rc < 0) {
        log_err("cannot index the Secrets of PersistentVolumes: %s", err_text(rc));
        return false;
    }
    struct secret_search s = {g->volume_secrets, node, ns, name, false};
    selector_index_each(&g->claims, text, search_claim, &s);
    return s.found;
}

/* ---- what a pod names ---- */

struct naming {
    void (*fn)(void *ctx, enum node_reach what, struct str name);
    void *ctx;
};

struct edges {
    struct node_graph *graph;
    struct str node, ns;
    struct pod *pod; /* has room for all that the pod names */
};

static struct edge *edge_at(struct node_graph *g, struct str key)
{
    struct edge *e = map_get(&g->edges, key);
    if (e)
        return e;
    e = mem_zalloc(sizeof *e + key.n);
    if (!e)
        return NULL;
    e->key_size = (uint32_t)key.n;
    memcpy(e->key, key.p, key.n);
    if (map_set(&g->edges, key, e, NULL) < 0) {
        mem_free(e);
        return NULL;
    }
    return e;
}

static void edge_drop(struct node_graph *g, struct edge *e)
{
    if (--e->pods)
        return;
    selector_index_remove(&g->claims, &e->of_node);
    map_remove(&g->edges, str_make(e->key, e->key_size));
    mem_free(e);
}

static void add_edge(void *ctx, enum node_reach what, struct str name)
{
    struct edges *n = ctx;
    char text[EDGE_KEY];
    struct str key = edge_key(text, n->node, what, n->ns, name);
    struct edge *e = key.p ? edge_at(n->graph, key) : NULL;
    if (!e)
        return; /* not named: refused */
    e->pods++;
    if (what == NODE_CLAIM && !e->of_node && selector_index_add(&n->graph->claims, n->node.p, e, &e->of_node) < 0)
        edge_drop(n->graph, e);
    else
        n->pod->edges[n->pod->count++] = e;
}

static void count_edge(void *count, enum node_reach what, struct str name)
{
    (void)what, (void)name;
    ++*(size_t *)count;
}

static void name_it(const struct naming *n, enum node_reach what, struct str name)
{
    if (name.n)
        n->fn(n->ctx, what, name);
}

static void name_path(const struct naming *n, enum node_reach what, const struct json *from,
                      const char *path)
{
    name_it(n, what, json_path_str(from, path));
}

static void walk_containers(const struct naming *n, const struct json *list)
{
    for (const struct json *c = json_first(list); c; c = c->next) {
        for (const struct json *e = json_first(json_get(c, "env")); e; e = e->next) {
            name_path(n, NODE_SECRET, e, "valueFrom.secretKeyRef.name");
            name_path(n, NODE_CONFIG_MAP, e, "valueFrom.configMapKeyRef.name");
        }
        for (const struct json *e = json_first(json_get(c, "envFrom")); e; e = e->next) {
            name_path(n, NODE_SECRET, e, "secretRef.name");
            name_path(n, NODE_CONFIG_MAP, e, "configMapRef.name");
        }
    }
}

static void walk_volume(const struct naming *n, const struct json *v, struct str pod)
{
    static const char *const secrets[] = {
        "secret.secretName",     "azureFile.secretName", "cephfs.secretRef.name",
        "cinder.secretRef.name", "flexVolume.secretRef.name", "rbd.secretRef.name",
        "scaleIO.secretRef.name", "iscsi.secretRef.name", "storageos.secretRef.name",
        "csi.nodePublishSecretRef.name"};
    for (size_t i = 0; i < sizeof secrets / sizeof secrets[0]; i++)
        name_path(n, NODE_SECRET, v, secrets[i]);
    name_path(n, NODE_CONFIG_MAP, v, "configMap.name");
    name_path(n, NODE_CLAIM, v, "persistentVolumeClaim.claimName");
    for (const struct json *s = json_first(json_path(v, "projected.sources")); s; s = s->next) {
        name_path(n, NODE_SECRET, s, "secret.name");
        name_path(n, NODE_CONFIG_MAP, s, "configMap.name");
    }
    if (json_get(v, "ephemeral")) {
        char name[EDGE_KEY];
        struct str volume = json_path_str(v, "name");
        if (pod.n + volume.n + 1 > sizeof name)
            return;
        memcpy(name, pod.p, pod.n);
        name[pod.n] = '-';
        memcpy(name + pod.n + 1, volume.p, volume.n);
        name_it(n, NODE_CLAIM, str_make(name, pod.n + 1 + volume.n));
    }
}

void node_graph_names(const struct json *pod,
                      void (*fn)(void *ctx, enum node_reach what, struct str name), void *ctx)
{
    const struct naming naming = {fn, ctx}, *n = &naming;
    const struct json *spec = json_get(pod, "spec");
    name_path(n, NODE_ACCOUNT, spec, "serviceAccountName");
    for (const struct json *s = json_first(json_get(spec, "imagePullSecrets")); s; s = s->next)
        name_path(n, NODE_SECRET, s, "name");
    walk_containers(n, json_get(spec, "containers"));
    walk_containers(n, json_get(spec, "initContainers"));
    walk_containers(n, json_get(spec, "ephemeralContainers"));
    for (const struct json *v = json_first(json_get(spec, "volumes")); v; v = v->next)
        walk_volume(n, v, json_path_str(pod, "metadata.name"));
    for (const struct json *c = json_first(json_get(spec, "resourceClaims")); c; c = c->next)
        name_path(n, NODE_RESOURCE_CLAIM, c, "resourceClaimName");
    for (const struct json *c = json_first(json_path(pod, "status.resourceClaimStatuses")); c;
         c = c->next)
        name_path(n, NODE_RESOURCE_CLAIM, c, "resourceClaimName");
    name_path(n, NODE_RESOURCE_CLAIM, pod, "status.extendedResourceClaimStatus.resourceClaimName");
}

/* ---- following the store ---- */

/* NAMESPACE/NAME */
static struct str pod_key(const struct store_value *v)
{
    const struct str key = store_value_key(v);
    return str_make(key.p + strlen(PODS), key.n - strlen(PODS));
}

static void pod_free(struct node_graph *g, struct pod *p)
{
    for (size_t i = 0; i < p->count; i++)
        edge_drop(g, p->edges[i]);
    mem_free(p);
}

static void forget(struct node_graph *g, struct str key)
{
    struct pod *p = map_remove(&g->pods, key);
    if (p)
        pod_free(g, p);
}

static void read_pod(struct node_graph *g, struct arena *a, struct store_value *v, struct str text)
{
    struct json *pod;
    if (json_parse_lazily(a, text, &pod) < 0 || !json_lazy_reserve(a, pod, text.n))
        return;
    struct edges n = {g, json_path_str(pod, "spec.nodeName"), json_path_str(pod, "metadata.namespace"), NULL};
    size_t count = 0;
    /* A mirror pod stands for one that the node has from elsewhere: it opens nothing. */
    if (!n.node.n || json_get(json_path(pod, "metadata.annotations"), "kubernetes.io/config.mirror"))
        return;
    node_graph_names(pod, count_edge, &count);
    n.pod = mem_zalloc(sizeof *n.pod + count * sizeof n.pod->edges[0]);
    if (!n.pod || map_set(&g->pods, pod_key(v), n.pod, NULL) < 0) {
        mem_free(n.pod);
        log_err("out of memory indexing a pod: its node is denied access to the objects that it references");
        return;
    }
    n.pod->create_revision = v->create_revision;
    node_graph_names(pod, add_edge, &n);
}

static bool may_differ(struct str bytes)
{
    return str_find(bytes, STR("\"ephemeralContainers\"")) >= 0 ||
           str_find(bytes, STR("\"resourceClaimName\"")) >= 0;
}

static void take(struct node_graph *g, struct store_value *v)
{
    const struct pod *known = map_get(&g->pods, pod_key(v));
    struct arena a CLEANUP_ARENA;
    arena_init(&a, POD_BYTES);
    struct str bytes = store_value_text(v, &a); /* without memory: the edges stay, and none is added */
    if (known && known->create_revision == v->create_revision && !may_differ(bytes))
        return;
    forget(g, pod_key(v));
    if (str_find(bytes, STR("\"nodeName\":\"")) >= 0)
        read_pod(g, &a, v, bytes);
}

static void changed(void *ctx, const struct store_event *e)
{
    if (e->value)
        take(ctx, e->value);
    else if (e->previous)
        forget(ctx, pod_key(e->previous));
}

static bool loaded(void *ctx, struct store_value *v)
{
    take(ctx, v);
    return true;
}

int node_graph_new(struct store *store, struct node_graph **ret_graph)
{
    struct node_graph *g = mem_zalloc(sizeof *g);
    struct store_snapshot *snap;
    if (!g)
        return -E_NOMEM;
    g->store = store;
    int rc = store_snapshot_take(store, &snap);
    if (rc < 0) {
        mem_free(g);
        return rc;
    }
    store_snapshot_range(snap, STR(PODS), STR("/core/pods0"), loaded, g);
    rc = store_watch_new(store, STR(PODS), store_snapshot_revision(snap), changed, g,
                         &g->watch);
    store_snapshot_release(snap);
    if (rc < 0)
        node_graph_free(g);
    else
        *ret_graph = g;
    return rc;
}

void node_graph_free(struct node_graph *g)
{
    struct map_iter it;
    void *value;
    if (!g)
        return;
    if (g->watch)
        store_watch_free(g->watch);
    for (map_iter_init(&g->pods, &it); map_iter_next(&g->pods, &it, NULL, &value);)
        pod_free(g, value);
    map_done(&g->pods, NULL);
    map_done(&g->edges, NULL);
    volume_secrets_free(g->volume_secrets);
    mem_free(g);
}
