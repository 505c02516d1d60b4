/* Connections to backends, and their TLS settings. A pooled connection serves only backends with
 * the settings that it was opened with. */
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/tls_peer.h"
#include "node/ingress/ingress_int.h"

enum { AUTHORITIES_BYTES = 4 * 1024 * 1024 };

static const char *const alpn[2][2] = {{"http/1.1"}, {"h2"}};

static int context_new(const struct json *settings, bool http2, struct tls_context **ret_context,
                       struct err *err)
{
    struct tls_config config = {.peer = TLS_PEER_REQUIRED,
                                .trust_pem = json_path_str(settings, "trust"),
                                .cert_chain_pem = json_path_str(settings, "certificate"),
                                .key_pem = json_path_str(settings, "key"),
                                .alpn =
                                    json_path_bool(settings, "stream", false) ? NULL : alpn[http2]};
    if (json_path_bool(settings, "unverified", false))
        config.peer = TLS_PEER_NONE;
    if (config.trust_pem.n || config.peer == TLS_PEER_NONE)
        return tls_context_new(&config, ret_context, err);
    CLEANUP_FREE char *pem = mem_alloc(AUTHORITIES_BYTES);
    if (!pem)
        return err_set(err, E_NOMEM, "out of memory");
    config.trust_pem = str_make(pem, file_read_authorities(pem, AUTHORITIES_BYTES));
    return config.trust_pem.n ? tls_context_new(&config, ret_context, err)
                              : err_set(err, E_NOT_FOUND,
                                        "the node has no public CA certificates: install "
                                        "ca-certificates, or name a CA for the backend");
}

/* NULL: it cannot be made. */
static struct tls_context *context_of(struct ingress *g, const struct backend *b, bool http2)
{
    struct backend_tls *t = b->verify;
    struct err err = {0};
    if (!t) {
        const struct tls_config config = {.peer = TLS_PEER_NONE, .alpn = alpn[http2]};
        return g->backend_tls[http2] || tls_context_new(&config, &g->backend_tls[http2], NULL) == 0
                   ? g->backend_tls[http2]
                   : NULL;
    }
    /* The public CAs take memory, so their context is shared where it can be. */
    const bool shared = !json_get(t->json, "trust") && !json_get(t->json, "certificate") &&
                        !json_get(t->json, "stream");
    struct tls_context **context = shared ? &g->public_tls[http2] : &t->contexts[http2];
    if (!*context && context_new(t->json, http2, context, &err) < 0)
        backend_tls_failed(g, b, -E_UNAUTHORIZED, err.text);
    return *context;
}

int backend_connect(struct endpoint *e, const struct backend *b, bool http2, int64_t limit_ms,
                    const struct conn_handlers *handlers, void *ctx, struct conn **ret_conn)
{
    struct ingress *g = e->ingress;
    const struct json *settings = b->verify ? b->verify->json : NULL;
    const struct conn_options o = {.loop = g->loop,
                                   .net = g->env->net,
                                   .tls = b->tls ? context_of(g, b, http2) : NULL,
                                   .server_name =
                                       settings ? json_path_cstr(settings, "serverName") : e->host,
                                   .handshake_ms = (int)limit_ms,
                                   .bulk = true,
                                   .linger_ms = LINGER_MS,
                                   .handlers = handlers,
                                   .ctx = ctx};
    const struct str names = o.tls && settings ? json_path_str(settings, "names") : STR("");
    struct conn *c;
    int rc = b->tls && !o.tls ? -E_UNAUTHORIZED : conn_connect(&o, &e->addr, &c);
    if (rc < 0)
        return rc;
    if (o.tls && settings)
        rc = tls_set_label(conn_tls(c), settings->key);
    if (rc == 0 && names.n)
        rc = tls_expect_names(conn_tls(c), names);
    if (rc < 0)
        conn_free(c);
    else
        *ret_conn = c;
    return rc;
}

bool backend_may_reuse(const struct backend *b, struct conn *c)
{
    return !b->tls || str_eq(tls_label(conn_tls(c)), b->verify ? b->verify->json->key : STR(""));
}

void backend_tls_failed(struct ingress *g, const struct backend *b, int rc, const char *message)
{
    char text[384];
    if (!b->verify || b->verify->reported || !message || (rc != -E_UNAUTHORIZED && rc != -E_SYNTAX))
        return;
    b->verify->reported = true;
    str_shorten_format(text, sizeof text, "TLS to the backend " STR_FMT " failed: %s",
                       STR_ARG(b->service), message);
    ingress_report(g, b->verify->set, "BackendTLSFailed", text);
}
