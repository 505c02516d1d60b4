#include "controlplane/api/aggregate/aggregate.h"
#include "controlplane/api/endpoint.h"
#include "controlplane/api/object.h"
#include "controlplane/api/server.h"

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

int aggregate_place(struct aggregate *g, struct arena *a, struct endpoint *ret, const char **ret_reason,
                    struct err *err)
{
    struct api *api = aggregate_api(g);
    const struct json *service = object_load(api, a, "", "services", g->ns, g->service, NULL);
    *ret_reason = "ServiceNotFound";
    if (!service)
        return err_set(err, E_UNAVAILABLE, "service/" STR_FMT " in \"" STR_FMT "\" is not present",
                       STR_ARG(g->service), STR_ARG(g->ns));
    if (endpoint_external(service, g->port, ret))
        return 0;
    const struct json *m = endpoint_service_port(service, g->port);
    *ret_reason = "ServicePortError";
    if (!m)
        return err_set(err, E_UNAVAILABLE,
                       "service/" STR_FMT " in \"" STR_FMT "\" is not listening on port %lld",
                       STR_ARG(g->service), STR_ARG(g->ns), (long long)g->port);
    const int rc = endpoint_choose(api, a, service, m, ret);
    return rc < 0 ? explain_no_endpoint(g, m, rc, ret_reason, err) : 0;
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

int outbound_start(struct aggregate *g, const struct user *user, struct aggregate_headers headers,
                   struct url_request_options request, struct url_request **ret_request, struct err *err)
{
    struct url_client *http = aggregate_api(g)->http;
    struct arena a CLEANUP_ARENA;
    const char *reason;
    struct endpoint at;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!http)
        return err_set(err, E_UNAVAILABLE, "this API server has no network");
    int rc = aggregate_place(g, &a, &at, &reason, err);
    if (rc < 0 || (rc = update_tls(g, err)) < 0)
        return rc;
    headers = aggregate_headers_with_user(&a, headers, user);
    request.headers = headers.at;
    request.header_count = headers.count;
    request.tls = g->tls;
    endpoint_direct(&a, &at, g->ns, g->service, g->port, "/", &request);
    if (at.external_name)
        request.host = NULL; /* as upstream: the external name, unlike for a webhook */
    return a.failed ? err_set(err, E_NOMEM, "out of memory")
                    : url_request_start(http, &request, ret_request, err);
}

int outbound_get(struct aggregate *g, const char *etag, struct url_request_options request,
                 struct url_request **ret_request, struct err *err)
{
    const char *groups[] = {"system:masters"};
    const struct user user = {.name = "system:kube-aggregator", .groups = groups, .group_count = 1};
    struct http_header headers[] = {{STR("accept"), STR("application/json")},
                                    {STR("user-agent"), STR("kube-aggregator")},
                                    {STR("if-none-match"), str_of(etag)}};
    return outbound_start(g, &user, (struct aggregate_headers){headers, etag[0] ? 3 : 2}, request, ret_request, err);
}
