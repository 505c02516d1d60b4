/*
 * Keeps Gateways and their listeners apart.
 *
 * A private port serves the routes of one dedicated address, and only connections that were made to
 * that address: those that this node translated, and those that another node or a proxy of the
 * owner relays. Each listener has a scope of its own, and a request goes to the most specific one
 * (Gateway API, GatewaySpec.listeners).
 *
 * A TLS connection is labelled with the scope and the client CA of its handshake, since the Host of
 * a request need not be the server name.
 */
#include "lib/base/str_buffer.h"
#include "lib/port/ingress_identity.h"
#include "lib/port/sockets.h"
#include "lib/port/tls_peer.h"
#include "node/ingress/ingress_int.h"

#define CLIENT_CERT STR("x-forwarded-client-cert")
enum { MISDIRECTED = 421 };

_Static_assert((int)INGRESS_DATAGRAM_PORT_MIN == (int)ROUTE_PRIVATE_PORT_MIN,
               "UDP ports are private");

static bool may_relay(const struct listener *l, const struct net_addr *peer)
{
    return ranges_contain(&l->nodes, peer) || ranges_contain(&l->proxy_from, peer) ||
           ranges_contain(&l->trusted, peer);
}

bool isolation_admits(const struct listener *l, int fd, const struct net_addr *peer)
{
    return !l->scope.n || sockets_was_translated(fd) || may_relay(l, peer);
}

bool isolation_admits_datagram(const struct listener *l, const struct udp_path *path)
{
    return path->mark & (INGRESS_DNAT_MARK | INGRESS_IPVS_MARK) || may_relay(l, &path->peer);
}

struct str isolation_scope(const struct listener *l, struct str host)
{
    const struct json *best = NULL;
    size_t best_bytes = 0;
    for (const struct json *j = json_first(l->scopes); j; j = j->next) {
        const struct str name = json_path_str(j, "host");
        if (str_eq(name, host))
            return json_path_str(j, "scope");
        const bool covers =
            !name.n || (name.p[0] == '*' && str_ends(host, str_make(name.p + 1, name.n - 1)));
        if (covers && (!best || name.n > best_bytes)) {
            best = j;
            best_bytes = name.n;
        }
    }
    return best ? json_path_str(best, "scope") : l->scope;
}

int isolation_label(struct conn *c, struct str scope, const struct route *certificate)
{
    const struct str auth = certificate ? certificate->client_auth : STR("");
    char label[2 * ROUTE_SCOPE_BYTES + 2];
    if (!scope.n && !auth.n)
        return 0;
    if (!str_format(label, sizeof label, STR_FMT " " STR_FMT, STR_ARG(scope), STR_ARG(auth)))
        return -E_TOO_LARGE;
    return tls_set_label(conn_tls(c), str_of(label));
}

/* Returns the client CA's name. */
static struct str read_label(const struct exchange *x, struct str *ret_scope)
{
    struct str rest = tls_label(http_request_tls(x->request));
    str_split(&rest, ' ', ret_scope);
    return rest;
}

int isolation_check_host(struct exchange *x)
{
    struct str accepted;
    if (!x->listener->scope.n)
        return 0;
    x->scope = arena_str(&x->arena, isolation_scope(x->listener, x->host));
    if (!x->scope.p)
        return 503;
    if (x->layer != ROUTE_HTTPS || str_eq(x->scope, x->listener->scope))
        return 0;
    read_label(x, &accepted);
    return str_eq(accepted, x->scope) ? 0 : MISDIRECTED;
}

int isolation_check_route(const struct exchange *x)
{
    struct str scope;
    return !x->route->client_auth.n || str_eq(read_label(x, &scope), x->route->client_auth)
               ? 0
               : MISDIRECTED;
}

static bool is_quotable(const char *text)
{
    while (*text >= ' ' && *text < 0x7f && !strchr("\"\\,;=+", *text))
        text++;
    return !*text;
}

/* In Envoy's format, which backends know. */
void isolation_forward_certificate(struct exchange *x)
{
    struct cert_info cert;
    char hash[SHA256_HEX];
    if (!x->route->client_auth.n) /* the connection may be that of another Gateway's CA */
        return;
    fields_remove(&x->headers, CLIENT_CERT);
    if (http_request_peer_cert(x->request, &cert, NULL) < 0)
        return;
    hex_encode(hash, cert.fingerprint, sizeof cert.fingerprint);
    const char *value =
        cert.common_name[0] && is_quotable(cert.common_name)
            ? arena_printf(&x->arena, "Hash=%s;Subject=\"CN=%s\"", hash, cert.common_name)
            : arena_printf(&x->arena, "Hash=%s", hash);
    forward_to_backend(x, CLIENT_CERT, str_of(value));
}
