/* See call.h. Each call resolves, connects and closes. One timer serves as the deadline and to
 * defer completion, since a client cannot be freed from its own callback. */
#include "sched/extenders/call.h"

#include "base/limits.h"
#include "client/https.h"
#include "codec/time.h"
#include "wire/http/http_url.h"
#include "wire/resolve.h"

enum { DEFAULT_TIMEOUT_MS = 5000, NS_A_MS = 1000000 };

struct extender_call {
    const struct extenders *all;
    struct arena arena;
    const char *address;
    struct http_url url;
    struct buf body;
    struct tls_context *tls;
    struct resolve *resolve;
    struct client client;
    struct client_call *request;
    struct loop_timer end;
    struct json *answer;
    struct err failure;
    extender_done_fn *done;
    void *ctx;
};

static bool is_interested(const struct json *extender, const struct sched_class *class)
{
    const struct json *managed = json_get(extender, "managedResources");
    for (const struct json *r = json_first(managed); r; r = r->next)
        if (resources_extended(&class->requests, json_path_cstr(r, "name")))
            return true;
    return json_count(managed) == 0;
}

const struct json *extender_next(const struct json *from, const char *verb,
                                 const struct sched_class *class)
{
    while (from && !(json_path_str(from, verb).n && is_interested(from, class)))
        from = from->next;
    return from;
}

bool extenders_count(const struct json *list, const char *resource)
{
    for (const struct json *e = json_first(list); e; e = e->next)
        for (const struct json *r = json_first(json_get(e, "managedResources")); r; r = r->next)
            if (json_path_bool(r, "ignoredByScheduler", false) &&
                cstr_eq(json_path_cstr(r, "name"), resource))
                return true;
    return false;
}

const struct json *extender_member(const struct json *object, const char *name)
{
    const struct json *m = json_is(object, JSON_OBJECT) ? json_first(object) : NULL;
    while (m && !str_eq_nocase(m->key, str_of(name)))
        m = m->next;
    return m;
}

void extender_cancel(struct extender_call *c)
{
    if (!c)
        return;
    loop_timer_cancel(c->all->loop, &c->end);
    resolve_cancel(c->resolve);
    if (c->request)
        client_cancel(&c->client, c->request);
    client_https_free(&c->client);
    if (c->tls)
        tls_context_free(c->tls);
    buf_done(&c->body);
    arena_done(&c->arena);
    mem_free(c);
}

static void fail(struct extender_call *c, const char *why)
{
    c->answer = NULL;
    err_set(&c->failure, E_UNAVAILABLE, "extender %s: %s", c->address, why);
    loop_timer_set(c->all->loop, &c->end, 0);
}

static void on_end(void *ctx)
{
    struct extender_call *c = ctx;
    if (!c->answer && !c->failure.code)
        fail(c, "no response within its httpTimeout");
    c->done(c->ctx, c->answer, c->answer ? NULL : c->failure.text);
    extender_cancel(c);
}

static void on_reply(void *ctx, const struct client_reply *reply)
{
    struct extender_call *c = ctx;
    c->request = NULL;
    if (reply->rc < 0)
        fail(c, reply->message);
    else if (json_parse(&c->arena, reply->body, NULL, &c->answer, NULL) < 0)
        fail(c, "its response is not JSON, or is too large");
    else if (json_str(extender_member(c->answer, "Error")).n)
        fail(c, json_cstr(extender_member(c->answer, "Error")));
    else
        loop_timer_set(c->all->loop, &c->end, 0);
}

static void on_resolved(void *ctx, int rc, const struct net_addr *addrs, size_t count)
{
    struct extender_call *c = ctx;
    char host[HTTP_HOST_BYTES + 16];
    c->resolve = NULL;
    if (rc < 0 || count == 0) {
        fail(c, "its host name cannot be resolved");
        return;
    }
    http_url_host(&c->url, host);
    struct client_https_options o = {.loop = c->all->loop,
                                     .net = c->all->net,
                                     .tls = c->tls,
                                     .server = addrs[0],
                                     .server_name = c->url.host,
                                     .host = host};
    struct client_request r = {
        .method = "POST", .path = c->url.target, .body = buf_str(&c->body), .timeout_ms = -1};
    rc = client_https_new(&o, &c->client);
    if (rc == 0)
        rc = client_do(&c->client, &r, on_reply, c, &c->request);
    if (rc < 0)
        fail(c, err_text(rc));
}

static int begin(struct extender_call *c, const struct json *extender, struct err *err)
{
    const struct machine_net *m = c->all->machine;
    struct resolve_options o = {
        .loop = c->all->loop, .net = c->all->net, .done = on_resolved, .ctx = c};
    struct tls_config trust = {.trust_pem = json_path_str(extender, "ca"),
                               .peer = TLS_PEER_REQUIRED};
    if (c->body.failed)
        return err_set(err, E_TOO_LARGE,
                       "the node list is too large for one request: set nodeCacheCapable");
    int rc = http_url_parse(str_of(c->address), &c->url, err);
    if (rc == 0 && c->url.https)
        rc = tls_context_new(&trust, &c->tls, err);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < m->resolver_count && i < RESOLVE_RESOLVERS; i++)
        o.resolvers[o.resolver_count++] = m->resolvers[i];
    rc = resolve_start(&o, c->url.host, c->url.port, &c->resolve);
    return rc < 0 ? err_set(err, -rc, "resolving its host: %s", err_text(rc)) : 0;
}

struct extender_call *extender_call(const struct extenders *all, const struct json *extender,
                                    const char *verb, const struct json *body,
                                    extender_done_fn *done, void *ctx)
{
    struct extender_call *c = mem_alloc(sizeof *c);
    struct str prefix = json_path_str(extender, "urlPrefix");
    struct err err = {0};
    int64_t timeout_ns;
    if (!c)
        return NULL;
    *c = (struct extender_call){.all = all, .done = done, .ctx = ctx};
    arena_init(&c->arena, LIMIT_REQUEST_ARENA);
    buf_init(&c->body, (size_t)LIMIT_BODY_BYTES * 2);
    json_write(&c->body, body);
    loop_timer_init(&c->end, on_end, c);
    prefix.n -= str_ends(prefix, STR("/"));
    c->address =
        arena_printf(&c->arena, STR_FMT "/%s", STR_ARG(prefix), json_path_cstr(extender, verb));
    if (!c->address) {
        extender_cancel(c);
        return NULL;
    }
    bool given = duration_parse(json_path_str(extender, "httpTimeout"), &timeout_ns, NULL) == 0;
    loop_timer_set(all->loop, &c->end, given ? timeout_ns / NS_A_MS : DEFAULT_TIMEOUT_MS);
    if (begin(c, extender, &err) < 0)
        fail(c, err.text);
    return c;
}
