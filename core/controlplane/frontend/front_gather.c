/* Merges the metrics.k8s.io lists of many kubelets into one. Kubelets are queried concurrently; one
 * that times out is omitted and named in a warning. The request fails only if none responds. A
 * kubelet that does not know the path is upstream's, and is asked for what summary_metrics.h needs.
 */
#include <stdio.h>
#include <stdlib.h>

#include "controlplane/frontend/front_int.h"
#include "controlplane/frontend/summary_metrics.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json.h"
#include "lib/net/conn_claim.h"
#include "lib/net/url.h"

enum {
    AT_ONCE = 32,
    NODE_MS = 5 * 1000, /* to connect, and again to answer */
    ALL_MS = 25 * 1000,
    NODE_BYTES = 4 * 1024 * 1024,
    ALL_BYTES = CONN_OUTPUT_MAX - CONN_HIGH,
    TREE_BYTES = 16 * ALL_BYTES,
    NAME_BYTES = 256,
};

enum step { STEP_USAGE, STEP_PODS, STEP_SUMMARY };

struct kubelet {
    struct list link;
    struct front_gather *gather;
    char name[NAME_BYTES];
    struct net_addr addr;
    struct http_call *call;
    int status;
    enum step step;
    struct buf body, pods; /* pods: the response to STEP_PODS */
};

struct front_gather {
    struct front_call *call;
    struct list waiting, asked; /* struct kubelet */
    size_t count, under_way, answered;
    struct arena arena;
    const char *target;
    struct str query; /* of the target */
    bool of_pods;
    struct json *list; /* the first answer, with the items of all */
    char first_silent[NAME_BYTES];
    struct loop_timer deadline;
};

static void kubelet_free(struct kubelet *k)
{
    list_remove(&k->link);
    http_call_free(k->call);
    buf_done(&k->body);
    buf_done(&k->pods);
    mem_free(k);
}

static void leave_out(struct kubelet *k)
{
    if (!k->gather->first_silent[0])
        memcpy(k->gather->first_silent, k->name, NAME_BYTES);
    kubelet_free(k);
}

static void leave_out_the_rest(struct front_gather *g)
{
    struct kubelet *k, *next;
    LIST_EACH_SAFE (k, next, &g->asked, link)
        leave_out(k);
    LIST_EACH_SAFE (k, next, &g->waiting, link)
        leave_out(k);
}

void front_gather_free(struct front_gather *g)
{
    if (!g)
        return;
    leave_out_the_rest(g);
    loop_timer_cancel(g->call->front->loop, &g->deadline);
    arena_done(&g->arena);
    mem_free(g);
}

/* ---- the response ---- */

struct item {
    const char *namespace, *name;
    const struct json *tree;
};

static int by_name(const void *a, const void *b)
{
    const struct item *x = a, *y = b;
    int order = strcmp(x->namespace, y->namespace);
    return order ? order : strcmp(x->name, y->name);
}

static void write_list(struct front_gather *g, struct buf *out)
{
    const struct json *all = json_get(g->list, "items");
    struct item *items = arena_alloc(&g->arena, (json_count(all) + 1) * sizeof *items);
    size_t count = 0;
    if (!items)
        return;
    for (const struct json *j = json_first(all); j; j = j->next)
        items[count++] = (struct item){json_path_cstr(j, "metadata.namespace"),
                                       json_path_cstr(j, "metadata.name"), j};
    qsort(items, count, sizeof *items, by_name);
    buf_puts(out, "{\"kind\":");
    json_write_string(out, json_path_str(g->list, "kind"));
    buf_puts(out, ",\"apiVersion\":");
    json_write_string(out, json_path_str(g->list, "apiVersion"));
    buf_puts(out, ",\"metadata\":{},\"items\":[");
    for (size_t i = 0; i < count; i++) {
        buf_puts(out, i ? "," : "");
        json_write(out, items[i].tree);
    }
    buf_putc(out, ']');
    if (g->count == 1 && json_get(g->list, "machine")) {
        buf_puts(out, ",\"machine\":");
        json_write(out, json_get(g->list, "machine"));
    }
    buf_puts(out, "}\n");
}

static void finish(void *ctx)
{
    struct front_gather *g = ctx;
    struct front_call *c = g->call;
    struct http_request *r = c->request;
    char silent[NAME_BYTES + 128], warning[sizeof silent + 16];
    struct buf out CLEANUP_BUF;
    buf_init(&out, ALL_BYTES);
    leave_out_the_rest(g);
    str_shorten_format(silent, sizeof silent,
                       "%zu of %zu nodes did not report metrics, starting with %s",
                       g->count - g->answered, g->count, g->first_silent);
    const struct json *first = json_first(json_get(g->list, "items"));
    const bool named = url_query_find(&g->arena, g->query, "name").n;
    if (named && g->answered && !first) {
        front_refuse(c, 404, "NotFound", "no metrics available yet");
        return;
    }
    if (named && first)
        json_write(&out, first);
    else
        write_list(g, &out);
    if (!g->answered || out.failed || g->arena.failed) {
        front_refuse(c, 503, "ServiceUnavailable",
                     g->answered ? "too many metrics for one response: filter by namespace or label"
                                 : silent);
        return;
    }
    STR_MUST_FORMAT(warning, sizeof warning, "299 - \"%s\"", silent);
    const struct http_header headers[] = {{STR("content-type"), STR("application/json")},
                                          {STR("warning"), str_of(warning)}};
    http_reply(r, 200, headers, g->answered < g->count ? 2 : 1, (int64_t)buf_len(&out));
    http_reply_write(r, buf_str(&out));
    c->request = NULL;
    front_call_free(c);
    http_reply_end(r);
}

/* ---- asking ---- */

static void request_more(struct front_gather *g);
static int ask(struct kubelet *k);

static void on_head(void *ctx, const struct http_head *head)
{
    ((struct kubelet *)ctx)->status = head->status;
}

static void on_body(void *ctx, struct str bytes)
{
    buf_append_str(&((struct kubelet *)ctx)->body, bytes);
}

static bool take(struct front_gather *g, const struct kubelet *k)
{
    struct arena a CLEANUP_ARENA;
    struct json *list = NULL, *pods = NULL;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, buf_str(&k->body), NULL, &list, NULL) < 0)
        return false;
    if (k->step == STEP_SUMMARY) {
        if (g->of_pods && json_parse(&a, buf_str(&k->pods), NULL, &pods, NULL) < 0)
            return false;
        list = summary_metrics_list(&a, &(struct summary_source){str_of(k->name), list, pods},
                                    g->query);
    }
    if (!json_is(json_get(list, "items"), JSON_ARRAY))
        return false;
    if (!g->list)
        g->list = json_clone(&g->arena, list);
    else
        for (const struct json *j = json_first(json_get(list, "items")); j; j = j->next)
            json_append(&g->arena, json_get(g->list, "items"), json_clone(&g->arena, j));
    g->answered++;
    return true;
}

/* True: a further request to this kubelet is under way. */
static bool take_next_step(struct kubelet *k)
{
    if (k->step == STEP_USAGE && k->status == 404) {
        k->step = k->gather->of_pods ? STEP_PODS : STEP_SUMMARY;
        buf_clear(&k->body);
    } else if (k->step == STEP_PODS && k->status == 200 && !k->body.failed) {
        k->step = STEP_SUMMARY;
        k->pods = k->body;
        buf_init(&k->body, NODE_BYTES);
    } else {
        return false;
    }
    http_call_free(k->call);
    k->call = NULL;
    k->status = 0;
    return ask(k) == 0;
}

static const char *target_of(const struct kubelet *k)
{
    struct front_gather *g = k->gather;
    if (k->step != STEP_SUMMARY)
        return k->step == STEP_PODS ? "/pods" : g->target;
    return url_query_find(&g->arena, g->query, "machine").n
               ? "/stats/summary"
               : "/stats/summary?only_cpu_and_memory=true";
}

static void on_end(void *ctx, int rc, const char *message)
{
    struct kubelet *k = ctx;
    struct front_gather *g = k->gather;
    (void)message;
    if (rc == 0 && take_next_step(k))
        return;
    if (rc == 0 && k->status == 200 && !k->body.failed && take(g, k))
        kubelet_free(k);
    else
        leave_out(k);
    g->under_way--;
    request_more(g);
}

static int ask(struct kubelet *k)
{
    static const struct conn_handlers opening = {.closed = on_end};
    static const struct http_call_handlers handlers = {on_head, on_body, on_end, NULL};
    struct front *f = k->gather->call->front;
    struct conn *conn = NULL;
    const struct conn_options to = {.loop = f->loop,
                                    .net = f->net,
                                    .tls = f->kubelet_client,
                                    .server_name = k->name,
                                    .handshake_ms = NODE_MS,
                                    .handlers = &opening,
                                    .ctx = k};
    const struct http_call_options get = {.loop = f->loop,
                                          .method = "GET",
                                          .target = target_of(k),
                                          .host = k->name,
                                          .timeout_ms = 2 * NODE_MS,
                                          .handlers = &handlers,
                                          .ctx = k};
    struct client_pool *streams = reverse_tunnels_resolve(f->reverse_tunnels, k->name, &k->addr);
    int rc = to.tls && get.target ? conn_connect(&to, &k->addr, &conn) : -E_UNAVAILABLE;
    if (rc == 0 && streams)
        rc = conn_claim_take(streams, conn, k->gather->call->holder.text);
    if (rc == 0)
        rc = http_call_new(&get, conn, &k->call);
    if (rc < 0)
        conn_free(conn);
    return rc;
}

static void request_more(struct front_gather *g)
{
    struct kubelet *k, *next;
    LIST_EACH_SAFE (k, next, &g->waiting, link) {
        if (g->under_way == AT_ONCE)
            break;
        list_remove(&k->link);
        list_push_back(&g->asked, &k->link);
        if (ask(k) == 0)
            g->under_way++;
        else
            leave_out(k);
    }
    if (!g->under_way)
        finish(g);
}

/* ---- what control says ---- */

static struct front_gather *gather_new(struct front_call *c)
{
    struct front_gather *g = mem_zalloc(sizeof *g);
    if (!g)
        return NULL;
    g->call = c;
    list_init(&g->waiting);
    list_init(&g->asked);
    arena_init(&g->arena, TREE_BYTES);
    loop_timer_init(&g->deadline, finish, g);
    loop_timer_set(c->front->loop, &g->deadline, ALL_MS);
    return g;
}

void front_gather(struct front_call *c, const struct imsg_in *m)
{
    if (c->backends.amount < AT_ONCE && !front_pools_admit_backend(c))
        return;
    struct str host, name, target;
    uint64_t port = 0;
    if (!c->gather)
        c->gather = gather_new(c);
    struct front_gather *g = c->gather;
    struct kubelet *k = g ? mem_zalloc(sizeof *k) : NULL;
    if (!k) {
        front_refuse(c, 503, "ServiceUnavailable", "out of memory");
        return;
    }
    k->gather = g;
    buf_init(&k->body, NODE_BYTES);
    list_push_back(&g->waiting, &k->link);
    g->count++;
    if (imsg_get(m, FRONT_TAG_SERVER_NAME, &name) && str_copy(k->name, sizeof k->name, name) &&
        imsg_get(m, FRONT_TAG_HOST, &host) && net_addr_parse(host, false, &k->addr) == 0 &&
        imsg_get_u64(m, FRONT_TAG_VALUE, &port))
        k->addr.port = (uint16_t)port;
    else
        leave_out(k);
    if (imsg_get(m, FRONT_TAG_TARGET, &target)) {
        g->target = arena_strndup(&g->arena, target.p, target.n);
        url_split(g->target ? str_of(g->target) : STR(""), &target, &g->query);
        g->of_pods = str_ends(target, STR("/pods"));
        request_more(g);
    }
}
