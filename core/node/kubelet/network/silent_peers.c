/* See silent_peers.h. After an allocation failure, all Nodes are read again a little later. */
#include "node/kubelet/network/silent_peers.h"

#include <stdlib.h>

#include "kube/health/paths.h"
#include "kube/machine_api/dns_endpoints.h"
#include "kube/machine_api/silent_nodes.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "node/kubelet/context.h"
#include "node/kubelet/network/path_targets.h"
#include "node/kubelet/network/peer_monitor.h"
#include "node/kubelet/network/routes.h"
#include "node/kubelet/status/register.h"

enum { RETRY_MS = 1000 };

struct silent_peers {
    struct node *node;
    struct cache *nodes;
    struct cache_listener *listener;
    struct peer_monitor monitor;
    struct loop_timer retry;
    bool started, behind_nat;
    struct silent_nodes silent;
    char *report;
};

static void retry_if(struct silent_peers *s, bool failed)
{
    if (failed)
        loop_timer_set(s->node->loop, &s->retry, RETRY_MS);
}

/* ---- results ---- */

struct collector {
    struct silent_peers *peers;
    bool watched; /* the kind of peer that this pass takes */
    const char *names[SILENT_NODES_MAX];
    size_t count;
};

static void collect(void *ctx, const struct silent_peer *peer)
{
    struct collector *c = ctx;
    const struct object *node = cache_get(c->peers->nodes, "", peer->name);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!node || peer->watched != c->watched)
        return;
    const struct json *tree = object_read(node, &a);
    retry_if(c->peers, !tree || silent_nodes_add(&c->peers->silent, tree) < 0);
    if (peer->responded && c->count < SILENT_NODES_MAX)
        c->names[c->count++] = peer->name;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static void set_report(struct silent_peers *s, const char **names, size_t count)
{
    struct buf text CLEANUP_BUF;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    qsort((void *)names, count, sizeof *names, by_name);
    for (size_t i = 0; i < count; i++)
        buf_printf(&text, "%s%s", i ? "," : "", names[i]);
    const char *report = count && !text.failed ? buf_cstr(&text) : NULL;
    if (!cstr_eq(report, s->report)) {
        node_text_set(&s->report, report);
        registration_renew(s->node->registration);
    }
    retry_if(s, count && !s->report);
}

static void publish(void *ctx)
{
    struct silent_peers *s = ctx;
    struct collector c = {.peers = s, .watched = true};
    silent_nodes_clear(&s->silent);
    peer_monitor_each_silent(&s->monitor, collect, &c);
    c.watched = false;
    peer_monitor_each_silent(&s->monitor, collect, &c);
    set_report(s, c.names, c.count);
    if (s->node->o.silent_changed)
        s->node->o.silent_changed(s->node->o.ctx);
}

const char *silent_peers_report(const struct silent_peers *s)
{
    return s->report;
}

const struct silent_nodes *node_silent_nodes(const struct node *n)
{
    return &n->silent_peers->silent;
}

/* ---- Nodes ---- */

static bool is_behind_nat(const struct json *node)
{
    return json_get(json_path(node, "metadata.annotations"), NODE_BEHIND_NAT) != NULL;
}

/* working: the paths that this node's last checks have found to work. */
static bool was_reached(struct arena *a, const struct json *working, const char *name)
{
    const char *path = working ? arena_printf(a, "node/%s", name) : NULL;
    for (const struct json *j = json_first(working); j && path; j = j->next)
        if (str_is(json_str(j), path))
            return true;
    return false;
}

static void read_peer(struct silent_peers *s, const struct object *o, const struct json *working)
{
    const struct node *n = s->node;
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *node = object_read(o, &a);
    struct peer_target t = {.ready = condition_is_true(node, "Ready"),
                            .reached_before = was_reached(&a, working, o->name)};
    path_targets_find_pod(n, node, health_paths_record(&a, node), 0, &t.pod);
    /* A virtual kubelet has the address of a pod, which says nothing about its backends. */
    const bool probed = !s->behind_nat && !is_behind_nat(node) &&
                        path_targets_find_kubelet(node, &t.host) && t.host.port &&
                        !net_prefix_contains(&n->o.pod_range, &t.host);
    if (a.failed)
        retry_if(s, true);
    else if (probed)
        retry_if(s, peer_monitor_set(&s->monitor, o->name, &t) < 0);
    else
        peer_monitor_forget(&s->monitor, o->name);
}

struct reader {
    struct silent_peers *peers;
    const struct json *working;
};

static bool read_unless_self(void *ctx, struct object *o)
{
    const struct reader *r = ctx;
    if (!cstr_eq(o->name, r->peers->node->o.node_name))
        read_peer(r->peers, o, r->working);
    return true;
}

/* Reads the peers too, if `all` or if they are affected. */
static void read_self(struct silent_peers *s, bool all)
{
    const struct object *o = cache_get(s->nodes, "", s->node->o.node_name);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *self = o ? object_read(o, &a) : NULL;
    struct reader r = {s, s->started ? NULL : json_get(health_paths_record(&a, self), "working")};
    retry_if(s, a.failed);
    if (a.failed || (!all && s->behind_nat == is_behind_nat(self)))
        return;
    s->behind_nat = is_behind_nat(self);
    s->started = true;
    cache_each(s->nodes, read_unless_self, &r);
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct silent_peers *s = ctx;
    if (!s->started)
        return;
    if (!new)
        peer_monitor_forget(&s->monitor, old->name);
    else if (cstr_eq(new->name, s->node->o.node_name))
        read_self(s, false);
    else
        read_peer(s, new, NULL);
}

static void synced(void *ctx)
{
    struct silent_peers *s = ctx;
    read_self(s, !s->started);
}

static void retry(void *ctx)
{
    read_self(ctx, true);
    publish(ctx);
}

/* ---- life ---- */

int silent_peers_new(struct node *n, struct silent_peers **ret_peers)
{
    static const struct cache_handlers handlers = {node_changed, synced};
    struct silent_peers *s = mem_zalloc(sizeof *s);
    if (!s)
        return -E_NOMEM;
    s->node = n;
    s->nodes = routes_nodes(n->routes);
    s->monitor = (struct peer_monitor){.loop = n->loop,
                                       .probe = n->o.route_probe,
                                       .own_name = n->o.node_name,
                                       .changed = publish,
                                       .ctx = s};
    peer_monitor_init(&s->monitor);
    loop_timer_init(&s->retry, retry, s);
    const int rc = n->o.route_probe ? cache_listen(s->nodes, &handlers, s, &s->listener) : 0;
    if (rc < 0) {
        silent_peers_free(s);
        return rc;
    }
    *ret_peers = s;
    return 0;
}

void silent_peers_free(struct silent_peers *s)
{
    if (!s)
        return;
    if (s->listener)
        cache_unlisten(s->listener);
    loop_timer_cancel(s->node->loop, &s->retry);
    peer_monitor_done(&s->monitor);
    silent_nodes_clear(&s->silent);
    mem_free(s->report);
    mem_free(s);
}
