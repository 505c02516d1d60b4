#include "api/aggregate/aggregate.h"
#include "api/endpoint.h"
#include "api/object.h"
#include "api/server.h"

/* ---- where to ---- */

static int explain_no_endpoint(const struct aggregate *g, const struct json *port, int rc,
                               const char **ret_reason, struct err *err)
{
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    *ret_reason = rc == -E_NOT_FOUND ? "EndpointsNotFound" : "MissingEndpoints";
    if (rc == -E_NOT_FOUND)
        return err_set(err, E_UNAVAILABLE,
                       "cannot find endpointslices for service/" STR_FMT " in \"" STR_FMT "\"",
                       STR_ARG(g->service), STR_ARG(g->ns));
    return err_set(err, E_UNAVAILABLE,
                   "endpointslices for service/" STR_FMT " in \"" STR_FMT
                   "\" have no addresses with port name \"%s\"",
                   STR_ARG(g->service), STR_ARG(g->ns), json_path_cstr(port, "name"));
}

int aggregate_place(struct aggregate *g, struct net_addr *ret, const char **ret_reason,
                    struct err *err)
{
    struct api *api = aggregate_api(g);
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct json *service = object_load(api, &a, "", "services", g->ns, g->service, NULL);
    *ret_reason = "ServiceNotFound";
    if (!service)
        return err_set(err, E_UNAVAILABLE, "service/" STR_FMT " in \"" STR_FMT "\" is not present",
                       STR_ARG(g->service), STR_ARG(g->ns));
    const struct json *m = endpoint_service_port(service, g->port);
    *ret_reason = "ServicePortError";
    if (!m)
        return err_set(err, E_UNAVAILABLE,
                       "service/" STR_FMT " in \"" STR_FMT "\" is not listening on port %lld",
                       STR_ARG(g->service), STR_ARG(g->ns), (long long)g->port);
    struct endpoint chosen;
    int rc = endpoint_choose(api, &a, service, m, &chosen);
    if (rc < 0)
        return explain_no_endpoint(g, m, rc, ret_reason, err);
    *ret = chosen.addr;
    return 0;
}

/* Without a caBundle, the default roots apply. */
static int update_tls(struct aggregate *g, struct err *err)
{
    struct api *api = aggregate_api(g);
    const struct url_tls_options o = {.ca_pem = g->ca_pem,
                                      .insecure = g->insecure,
                                      .cert_chain_pem = buf_str(&api->proxy_cert_pem),
                                      .key_pem = buf_str(&api->proxy_key_pem)};
    if (g->tls && g->identity == api->proxy_identity)
        return 0;
    url_tls_free(g->tls);
    g->tls = NULL;
    g->identity = api->proxy_identity;
    return url_tls_new(api->http, &o, &g->tls, err);
}

/* ---- the request ---- */

enum { FIXED_HEADERS = 5 };

struct headers {
    struct http_header *at;
    size_t count;
};

static void add(struct headers *h, const char *name, struct str value)
{
    if (value.n)
        h->at[h->count++] = (struct http_header){str_of(name), value};
}

/* Keys of extra are header names: what those may not hold is percent-encoded. */
static const char *extra_name(struct arena *a, struct str key)
{
    struct buf b CLEANUP_BUF;
    buf_init(&b, 1024);
    buf_puts(&b, "x-remote-extra-");
    for (size_t i = 0; i < key.n; i++) {
        char c = key.p[i];
        bool plain = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') ||
                     (c != 0 && memchr("!#$&'*+-.^_`|~", c, 14));
        if (plain)
            buf_putc(&b, c);
        else
            buf_printf(&b, "%%%02X", (unsigned char)c);
    }
    a->failed |= b.failed;
    return arena_strdup(a, buf_cstr(&b));
}

static struct headers headers_of(struct arena *a, const struct outbound_options *o)
{
    const struct user *u = o->user;
    size_t room = FIXED_HEADERS + u->group_count;
    for (const struct json *m = json_first(u->extra); m; m = m->next)
        room += json_count(m);
    struct headers h = {.at = arena_alloc(a, room * sizeof *h.at)};
    if (!h.at)
        return h;
    add(&h, "accept", o->accept);
    add(&h, "content-type", o->content_type);
    add(&h, "user-agent", o->user_agent);
    add(&h, "x-remote-user", str_of(u->name));
    add(&h, "x-remote-uid", str_of(u->uid));
    for (size_t i = 0; i < u->group_count; i++)
        add(&h, "x-remote-group", str_of(u->groups[i]));
    for (const struct json *m = json_first(u->extra); m; m = m->next)
        for (const struct json *v = json_first(m); v; v = v->next)
            add(&h, extra_name(a, m->key), json_str(v));
    return h;
}

int outbound_start(struct aggregate *g, const struct outbound_options *o,
                   struct url_request **ret_request, struct err *err)
{
    struct url_client *http = aggregate_api(g)->http;
    struct url_request_options request = o->request;
    struct arena a CLEANUP_ARENA;
    const char *reason;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!http)
        return err_set(err, E_UNAVAILABLE, "this API server has no network");
    int rc = aggregate_place(g, &request.address, &reason, err);
    if (rc < 0 || (rc = update_tls(g, err)) < 0)
        return rc;
    const struct headers headers = headers_of(&a, o);
    request.headers = headers.at;
    request.header_count = headers.count;
    request.tls = g->tls;
    request.host = arena_printf(&a, STR_FMT "." STR_FMT ".svc:%lld", STR_ARG(g->service),
                                STR_ARG(g->ns), (long long)g->port);
    request.url = str_of(arena_printf(&a, "https://%s/", request.host ? request.host : ""));
    return a.failed ? err_set(err, E_NOMEM, "out of memory")
                    : url_request_start(http, &request, ret_request, err);
}
