/*
 * One call of a webhook over HTTPS. Redirects are not followed (CVE-2020-8555). A Service is
 * reached at one of its ready endpoints, without a proxy, or at its external name.
 */
#include <stdio.h>
#include <string.h>

#include "controlplane/api/endpoint.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"
#include "controlplane/api/webhook_call.h"
#include "lib/base/str_buffer.h"

enum { SHOWN_URL_BYTES = 600, SHOWN_BODY_BYTES = 400, MAX_RETRIES = 10 /* as client-go */ };

struct webhook_call {
    struct api *api;
    struct share_claim claim;
    struct url_request *request;
    char url[SHOWN_URL_BYTES];
    webhook_done_fn *done;
    void *ctx;
};

static int find_endpoint(struct api *api, struct arena *a, struct str ns, struct str name,
                         int64_t port, struct endpoint *ret, struct err *err)
{
    const struct json *service = object_load(api, a, "", "services", ns, name, NULL);
    if (!service)
        return err_set(err, E_NOT_FOUND, "service \"" STR_FMT "\" not found", STR_ARG(name));
    if (endpoint_external(service, port, ret))
        return 0;
    const struct json *m = endpoint_service_port(service, port);
    if (!m)
        return err_set(err, E_NOT_FOUND, "no service port %lld found for service \"" STR_FMT "\"",
                       (long long)port, STR_ARG(name));
    int rc = endpoint_choose(api, a, service, m, ret);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc < 0)
        return err_set(err, E_UNAVAILABLE, "no endpoints available for service \"" STR_FMT "\"",
                       STR_ARG(name));
    return 0;
}

static int find_service(struct api *api, struct arena *a, const struct json *to,
                        struct url_request_options *o, struct err *err)
{
    const struct str ns = json_path_str(to, "namespace"), name = json_path_str(to, "name");
    const int64_t port = json_path_i64(to, "port", 443);
    struct endpoint chosen = {0};
    const int rc = find_endpoint(api, a, ns, name, port, &chosen, err);
    if (rc == 0)
        endpoint_direct(a, &chosen, ns, name, port, json_path_cstr(to, "path"), o);
    return rc;
}

/* Without a caBundle, the default roots apply. */
static int make_tls(struct api *api, struct arena *a, struct webhook_client *h, struct err *err)
{
    const struct str text = json_path_str(h->spec, "clientConfig.caBundle");
    size_t n = 0;
    if (h->tls || !text.n)
        return 0;
    char *pem = arena_alloc(a, text.n + 4);
    if (!pem)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = base64_decode(pem, &n, text) < 0 || !n
                 ? err_set(err, E_INVALID, "caBundle is not base64")
                 : url_tls_new(api->http, &(struct url_tls_options){.ca_pem = str_make(pem, n)},
                               &h->tls, err);
    return rc < 0 ? err_wrap(err, rc, "unable to load root certificates") : 0;
}

void webhook_close(struct webhook_client *h)
{
    url_tls_free(h->tls);
    h->tls = NULL;
}

void webhook_call_free(struct webhook_call *c)
{
    if (!c)
        return;
    url_request_cancel(c->request);
    share_release(&c->claim);
    mem_free(c);
}

/* A status other than 2xx, as upstream's client words it. A 404 also names the URL, since the
 * path is its likely cause. */
static void describe(const struct url_result *result, const char *url, char *text, size_t size)
{
    const int n = (int)(result->body.n < SHOWN_BODY_BYTES ? result->body.n : SHOWN_BODY_BYTES);
    if (result->status == 404)
        str_shorten_format(text, size,
                           "the server could not find the requested resource (Post \"%s\")", url);
    else if (result->status == 401)
        snprintf(text, size, "the server has asked for the client to provide credentials");
    else if (result->status == 400)
        snprintf(text, size, "the server rejected our request for an unknown reason");
    else if (result->status == 503)
        snprintf(text, size, "the server is currently unable to handle the request");
    else if (result->status >= 500)
        str_shorten_format(
            text, size,
            "an error on the server (\"%.*s\") has prevented the request from succeeding", n,
            n ? result->body.p : "");
    else
        snprintf(text, size,
                 "the server responded with the status code %d but did not return more information",
                 result->status);
}

static void on_end(void *ctx, const struct url_result *result)
{
    struct webhook_call *c = ctx;
    char text[2 * SHOWN_URL_BYTES];
    c->request = NULL;
    if (result->rc == 0 && result->status / 100 == 2) {
        c->done(c->ctx, 0, result->body, "");
        return;
    }
    if (result->rc == 0)
        describe(result, c->url, text, sizeof text);
    else if (result->deadline_exceeded)
        str_shorten_format(text, sizeof text, "Post \"%s\": context deadline exceeded: %s", c->url,
                           result->message);
    else
        str_shorten_format(text, sizeof text, "Post \"%s\": %s", c->url, result->message);
    c->done(c->ctx, result->rc < 0 ? result->rc : -E_UNAVAILABLE, STR(""), text);
}

/* As client-go does. envtest registers "//path", which a Go server would redirect. */
static void merge_slashes(char *url)
{
    char *authority = strstr(url, "://");
    if (!authority)
        return;
    char *to = authority + strlen("://");
    for (const char *from = to; *from; from++)
        if (from[0] != '/' || from[1] != '/')
            *to++ = *from;
    *to = '\0';
}

static int begin(struct webhook_call *c, struct arena *a, struct webhook_client *h, struct str body,
                 struct err *err)
{
    const struct http_header headers[] = {{STR("Accept"), STR("application/json, */*")},
                                          {STR("Content-Type"), STR("application/json")},
                                          {STR("User-Agent"), STR("kube-apiserver-admission")}};
    struct url_request_options o = {.method = "POST",
                                    .url = json_path_str(h->spec, "clientConfig.url"),
                                    .headers = headers,
                                    .header_count = sizeof headers / sizeof *headers,
                                    .body = body,
                                    .idempotent = true,
                                    .max_retries = MAX_RETRIES,
                                    .deadline_ms = h->timeout_s * 1000LL,
                                    .max_body_bytes = LIMIT_BODY_BYTES,
                                    .end = on_end,
                                    .ctx = c};
    int rc =
        o.url.n ? 0 : find_service(c->api, a, json_path(h->spec, "clientConfig.service"), &o, err);
    if (rc < 0 || (rc = make_tls(c->api, a, h, err)) < 0)
        return rc;
    o.tls = h->tls;
    char *url = arena_printf(a, STR_FMT "?timeout=%ds", STR_ARG(o.url), h->timeout_s);
    if (!url || a->failed)
        return err_set(err, E_NOMEM, "out of memory");
    merge_slashes(url);
    o.url = str_of(url);
    str_shorten_format(c->url, sizeof c->url, "%s", o.url.p);
    return url_request_start(c->api->http, &o, &c->request, err);
}

int webhook_call_new(struct api *api, const char *holder, struct webhook_client *h, struct str body,
                     webhook_done_fn *done, void *ctx, struct webhook_call **ret, struct err *err)
{
    struct arena a CLEANUP_ARENA = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!api->http)
        return err_set(err, E_UNSUPPORTED, "this API server has no network");
    struct webhook_call *c = mem_zalloc(sizeof *c);
    if (!c)
        return err_set(err, E_NOMEM, "out of memory");
    *c = (struct webhook_call){.api = api, .done = done, .ctx = ctx};
    struct client_pool *pool = &api->pools[API_POOL_WEBHOOK_CALLS];
    char text[CLIENT_POOL_MESSAGE_BYTES];
    int rc = client_pool_take(pool, holder, 1, &c->claim);
    if (rc == 0)
        rc = begin(c, &a, h, body, err);
    else
        err_set(err, -rc, "%s",
                rc == -E_NOMEM ? err_text(rc) : client_pool_refusal(pool, holder, text));
    if (rc < 0)
        webhook_call_free(c);
    else
        *ret = c;
    return rc;
}
