/*
 * Keeps content that pods, kubelets and aggregated API servers control away from the web console,
 * which has the same origin. An origin gets either the console or unsandboxed content:
 *
 *   request                         /ui/      others' content
 *   from a browser itself           served    sandboxed, so that it has an opaque origin
 *   through a proxy that logs in    refused   as it is, so that dashboards have cookies and storage
 *
 * A navigation cannot have the headers of the second kind, but the console's own requests do. Their
 * responses must therefore not be cached, where a later navigation would find them.
 */
#include "controlplane/frontend/front_int.h"
#include "lib/base/assert.h"

#define SANDBOX "sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads"

bool front_isolation_is_delegated(struct http_request *r, const struct http_head *head)
{
    const struct str scheme = STR("Bearer "),
                     authorization = http_header_get(head, "authorization");
    NOT_ZEROED struct cert_info cert;
    struct err err = {0};
    if (authorization.n > scheme.n && str_eq_nocase(str_make(authorization.p, scheme.n), scheme))
        return true;
    return http_header_get(head, "x-forwarded-for").n &&
           http_request_peer_cert(r, &cert, &err) == 0;
}

/* These act on the whole origin, from inside a sandbox too. */
static bool affects_origin(struct str name)
{
    static const char *const names[] = {
        "alt-svc",          "clear-site-data",        "nel",
        "report-to",        "service-worker-allowed", "strict-transport-security",
        "use-as-dictionary"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (str_is(name, names[i]))
            return true;
    return false;
}

void front_isolation_reply(struct front_call *c, int status, const struct http_header *headers,
                           size_t count, int64_t length)
{
    struct http_header all[FRONT_HEADERS + 4];
    size_t n = 0;
    if (c->delegated) {
        all[n++] = (struct http_header){STR("cache-control"), STR("no-store")};
    } else { /* a policy of the backend can only add restrictions */
        all[n++] = (struct http_header){STR("content-security-policy"), STR(SANDBOX)};
        all[n++] = (struct http_header){STR("x-content-type-options"), STR("nosniff")};
    }
    ASSERT(n + count <= sizeof all / sizeof all[0]);
    for (size_t i = 0; i < count; i++) {
        const struct str name = headers[i].name;
        if (c->delegated ? !str_is(name, "cache-control") : !affects_origin(name))
            all[n++] = headers[i];
    }
    http_reply(c->request, status, all, n, length);
}
