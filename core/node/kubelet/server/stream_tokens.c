/* See stream_tokens.h. */
#include "node/kubelet/server/stream_tokens.h"

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/server/server_int.h"

enum { VALID_MS = 60 * 1000, MAX = 1000, BACKLOG = 64 };

struct stream_token {
    char pod_uid[UID_TEXT], container_id[CONTAINER_ID_TEXT];
    bool exec;
    int64_t until_ms;
    char query[];
};

struct stream_tokens {
    struct server *server;
    struct http_server *http;
    struct net_addr addr;
    struct map by_path;
    struct loop_timer timer;
};

void stream_tokens_free(struct stream_tokens *all)
{
    if (!all)
        return;
    all->server->stream_tokens = NULL;
    loop_timer_cancel(all->server->node->loop, &all->timer);
    if (all->http)
        http_server_free(all->http);
    map_done(&all->by_path, mem_free);
    mem_free(all);
}

static void expire(void *ctx)
{
    stream_tokens_free(ctx);
}

static void on_begin(void *ctx, struct http_request *r, const struct http_head *head)
{
    struct stream_tokens *all = ctx;
    struct node *n = all->server->node;
    CLEANUP_FREE struct stream_token *t = map_remove(&all->by_path, head->target);
    struct pod *p = t && loop_now_ms(n->loop) < t->until_ms ? pods_get(n, t->pod_uid) : NULL;
    struct container *c = p && t->container_id[0] ? pod_container_by_id(p, t->container_id) : NULL;
    struct request *q = p && (c || !t->container_id[0]) ? mem_alloc(sizeof *q) : NULL;
    http_request_set_ctx(r, q);
    if (!q) {
        http_reply_whole(r, 404, "text/plain", STR("this URL is unknown, used or expired\n"));
        return;
    }
    *q = (struct request){.server = all->server, .http = r, .pod = p, .container = c};
    pod_ref(p);
    list_push_back(&all->server->requests, &q->link);
    arena_init(&q->arena, LIMIT_REQUEST_ARENA);
    q->path = arena_strdup(&q->arena, t->exec ? "exec" : "");
    struct err err = {0};
    int rc = url_query_parse(&q->arena, arena_str(&q->arena, str_of(t->query)), &q->query, &err);
    request_take_upgrade(q, head);
    if (q->arena.failed)
        request_fail(q, 500, "out of memory");
    else if (rc < 0)
        request_fail(q, 400, "%s", err.text);
}

static void on_body(void *ctx, struct http_request *r, struct str bytes)
{
    (void)ctx, (void)r, (void)bytes;
}

static void on_complete(void *ctx, struct http_request *r)
{
    struct request *q = ctx;
    (void)r;
    if (q)
        requests_stream(q, cstr_eq(q->path, "exec"), !q->container);
}

static void on_aborted(void *ctx, struct http_request *r)
{
    (void)r;
    if (ctx)
        request_free(ctx);
}

static int open_port(struct server *s)
{
    static const struct http_server_handlers handlers = {
        .begin = on_begin, .body = on_body, .complete = on_complete, .aborted = on_aborted};
    const struct net net = s->node->o.net;
    struct stream_tokens *all = s->stream_tokens = mem_alloc(sizeof *all);
    struct http_server_options o = {
        .loop = s->node->loop, .net = net, .listen_fd = -1, .handlers = &handlers, .ctx = all};
    if (!all)
        return -E_NOMEM;
    *all = (struct stream_tokens){.server = s, .addr = {.family = 4, .ip = {127, 0, 0, 1}}};
    loop_timer_init(&all->timer, expire, all);
    int rc = net.ops->listen(net.ctx, &all->addr, BACKLOG, &o.listen_fd);
    if (rc == 0)
        rc = net.ops->local_addr(net.ctx, o.listen_fd, &all->addr);
    if (rc == 0)
        rc = http_server_new(&o, &all->http);
    if (rc < 0 && o.listen_fd >= 0)
        net.ops->close(net.ctx, o.listen_fd);
    if (rc < 0)
        stream_tokens_free(all);
    return rc;
}

int stream_tokens_issue(struct server *s, const struct stream_token_target *t,
                        char ret_url[STREAM_TOKEN_URL_BYTES], struct err *err)
{
    char path[1 + CONTAINER_ID_TEXT] = "/";
    int rc = !s ? -E_UNSUPPORTED : s->stream_tokens ? 0 : open_port(s);
    if (rc < 0)
        return err_set(err, -rc, "cannot listen for streams on 127.0.0.1: %s", err_text(rc));
    if (s->stream_tokens->by_path.count >= MAX)
        return err_set(err, E_TOO_MANY, "%d URLs are unused: wait a minute", MAX);
    loop_timer_set(s->node->loop, &s->stream_tokens->timer, VALID_MS);
    node_id_new(path + 1);
    struct stream_token *one = mem_zalloc(sizeof *one + t->query.n + 1);
    if (!one || map_set(&s->stream_tokens->by_path, str_of(path), one, NULL) < 0) {
        mem_free(one);
        return err_set(err, E_NOMEM, "out of memory");
    }
    one->exec = t->exec;
    one->until_ms = loop_now_ms(s->node->loop) + VALID_MS;
    STR_MUST_COPY(one->pod_uid, sizeof one->pod_uid, str_of(t->pod_uid));
    STR_MUST_COPY(one->container_id, sizeof one->container_id,
                  str_of(t->container_id ? t->container_id : ""));
    memcpy(one->query, t->query.p, t->query.n);
    STR_MUST_FORMAT(ret_url, STREAM_TOKEN_URL_BYTES, "http://127.0.0.1:%u%s",
                    s->stream_tokens->addr.port, path);
    return 0;
}
