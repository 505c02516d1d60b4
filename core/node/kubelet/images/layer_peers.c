/* See layer_peers.h. */
#include "node/kubelet/images/layer_peers.h"

#include "kube/registry/pull.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/net/http/http_client.h"
#include "node/kubelet/context.h"
#include "node/kubelet/images/layer_server.h"
#include "node/kubelet/network/routes.h"

enum { RESPONSE_MS = 3000, JSON_BYTES = 16 * 1024 };

struct query {
    struct layer_peers *all;
    struct http_call *call;
    int status;
    struct buf url;
};

struct layer_peers {
    struct node *node;
    struct loop_task *wake;
    struct tls_context *tls; /* made when first needed */
    char repository[PULL_REFERENCE_BYTES];
    int64_t found_ms;
    struct query queries[PULL_NEIGHBORS];
    unsigned asked, open;
    struct buf json;
};

static void conclude(struct layer_peers *all)
{
    const char *comma = "";
    buf_clear(&all->json);
    buf_puts(&all->json, "{\"urls\":[");
    for (struct query *q = all->queries; q < all->queries + all->asked; q++) {
        if (q->status == 200 && !q->url.failed) {
            buf_puts(&all->json, comma);
            json_write_string(&all->json, buf_str(&q->url));
            comma = ",";
        }
        buf_done(&q->url);
    }
    buf_puts(&all->json, "],\"ca\":");
    json_write_string(&all->json, all->node->o.identity->trust_pem);
    buf_putc(&all->json, '}');
    tls_context_release(all->tls); /* the certificate may be renewed before the next query */
    all->tls = NULL;
    all->asked = 0;
    all->found_ms = loop_now_ms(all->node->loop);
}

static void on_head(void *ctx, const struct http_head *head)
{
    struct query *q = ctx;
    q->status = head->status;
}

static void on_body(void *ctx, struct str bytes)
{
    struct query *q = ctx;
    buf_append_str(&q->url, bytes);
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct query *q = ctx;
    (void)message;
    http_call_free(q->call);
    q->call = NULL;
    q->status = rc < 0 ? 0 : q->status;
    if (--q->all->open == 0) {
        conclude(q->all);
        loop_defer(q->all->node->loop, q->all->wake);
    }
}

static void query(struct layer_peers *all, const struct net_addr *addr)
{
    static const struct http_call_handlers handlers = {on_head, on_body, on_end, NULL};
    static const struct conn_handlers none = {0};
    const struct node *n = all->node;
    struct query *q = &all->queries[all->asked];
    char ip[NET_ADDR_TEXT], host[NET_ADDR_TEXT],
        target[sizeof LAYER_SERVER_PASS + PULL_REFERENCE_BYTES];
    struct conn *conn = NULL;
    if (!all->tls && tls_context_new(n->o.identity, &all->tls, NULL) < 0)
        return;
    STR_MUST_FORMAT(target, sizeof target, LAYER_SERVER_PASS "%s", all->repository);
    const struct conn_options to = {.loop = n->loop,
                                    .net = n->o.net,
                                    .tls = all->tls,
                                    .server_name = net_addr_format(addr, false, ip),
                                    .handshake_ms = RESPONSE_MS,
                                    .handlers = &none};
    const struct http_call_options o = {.loop = n->loop,
                                        .method = "GET",
                                        .target = target,
                                        .host = net_addr_format(addr, true, host),
                                        .timeout_ms = RESPONSE_MS,
                                        .handlers = &handlers,
                                        .ctx = q};
    *q = (struct query){.all = all};
    if (conn_connect(&to, addr, &conn) < 0 || http_call_new(&o, conn, &q->call) < 0) {
        conn_free(conn);
        return;
    }
    buf_init(&q->url, 2 * PULL_REFERENCE_BYTES);
    buf_printf(&q->url, "https://%s/", host);
    all->asked++;
    all->open++;
}

static const struct json *of_type(const struct json *list, const char *type)
{
    const struct json *j = json_first(list);
    while (j && !cstr_eq(json_path_cstr(j, "type"), type))
        j = j->next;
    return j;
}

/* The cache's order differs from node to node, which spreads the load. */
static bool consider(void *ctx, struct object *o)
{
    struct layer_peers *all = ctx;
    struct arena a CLEANUP_ARENA = {0};
    char listed[PULL_REFERENCE_BYTES + 2];
    struct net_addr addr;
    STR_MUST_FORMAT(listed, sizeof listed, "\"%s@", all->repository);
    if (cstr_eq(o->name, all->node->o.node_name) || str_find(o->json, str_of(listed)) < 0)
        return true;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *status = json_get(object_json(o, &a), "status");
    const struct json *address = of_type(json_get(status, "addresses"), "InternalIP");
    if (!address)
        address = of_type(json_get(status, "addresses"), "ExternalIP");
    if (condition_list_is_true(json_get(status, "conditions"), "Ready") &&
        net_addr_parse(json_path_str(address, "address"), false, &addr) == 0 &&
        !net_addr_is_local(&addr)) {
        addr.port = (uint16_t)json_path_i64(status, "daemonEndpoints.kubeletEndpoint.Port", 0);
        query(all, &addr);
    }
    return all->asked < PULL_NEIGHBORS;
}

bool layer_peers_find(struct layer_peers *all, const char *repository, int64_t since_ms,
                      struct str *ret_json)
{
    const struct cache *nodes = routes_nodes(all->node->routes);
    if (!all->open && (all->found_ms < since_ms || !cstr_eq(all->repository, repository))) {
        STR_MUST_COPY(all->repository, sizeof all->repository, str_of(repository));
        cache_each(nodes, consider, all);
        if (!all->open)
            conclude(all);
    }
    if (all->open)
        return false;
    *ret_json = cache_count(nodes) > 1 && !all->json.failed ? buf_str(&all->json) : STR("");
    return true;
}

int layer_peers_new(struct node *n, struct loop_task *wake, struct layer_peers **ret_layer_peers)
{
    struct layer_peers *all = mem_alloc(sizeof *all);
    if (!all)
        return -E_NOMEM;
    *all = (struct layer_peers){.node = n, .wake = wake};
    buf_init(&all->json, JSON_BYTES);
    *ret_layer_peers = all;
    return 0;
}

void layer_peers_free(struct layer_peers *all)
{
    if (!all)
        return;
    for (struct query *q = all->queries; q < all->queries + all->asked; q++) {
        if (q->call)
            http_call_free(q->call);
        buf_done(&q->url);
    }
    if (all->tls)
        tls_context_free(all->tls);
    buf_done(&all->json);
    mem_free(all);
}
