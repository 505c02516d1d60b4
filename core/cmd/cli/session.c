/* Flags, setup and waiting. See session.h; request.c makes the requests. */
#include "cmd/cli/session.h"

#include <stdlib.h>

#include "kube/machine_api/foreign_node.h"
#include "lib/base/backoff.h"
#include "lib/net/http/http_proxy.h"
#include "lib/net/url.h"
#include "lib/port/crypto.h"
#include "lib/port/workstation.h"

enum {
    RESPONSE_MAX_BYTES = 256 * 1024 * 1024,
    REQUEST_TIMEOUT_MS = 30 * 1000,
    RESCUE_DEFAULT_PORT = 10270,
    POLL_FIRST_MS = 100,
    POLL_MAX_MS = 1000,
    /* An API server that has just started may not know its users' permissions yet. */
    DENIED_GRACE_MS = 30 * 1000,
    OUTAGE_REQUEST_TIMEOUTS = 4, /* outlasts a restart of the control plane */
};

void session_init(struct session *s, const struct args *a)
{
    *s = (struct session){.command = a->command,
                          .flags = {.kubeconfig = a->flags[FLAG_KUBECONFIG],
                                    .context = a->flags[FLAG_CONTEXT],
                                    .cluster = a->flags[FLAG_CLUSTER],
                                    .user = a->flags[FLAG_USER],
                                    .server = a->flags[FLAG_SERVER],
                                    .certificate_authority = a->flags[FLAG_CERTIFICATE_AUTHORITY],
                                    .tls_server_name = a->flags[FLAG_TLS_SERVER_NAME],
                                    .token = a->flags[FLAG_TOKEN],
                                    .as = a->flags[FLAG_AS],
                                    .insecure = a->flags[FLAG_INSECURE_SKIP_TLS_VERIFY]},
                          .request_timeout_ms =
                              args_duration_ms(a, FLAG_REQUEST_TIMEOUT, REQUEST_TIMEOUT_MS),
                          .output = a->flags[FLAG_OUTPUT],
                          .outlasts_outages = !a->command,
                          .arena = &s->memory};
    const struct cli_flag *f;
    for (size_t i = 0; a->command && (f = cli_flag_at(a->command, i)); i++)
        s->outlasts_outages |= f->id == FLAG_TIMEOUT;
    s->outage_limit_ms = OUTAGE_REQUEST_TIMEOUTS * s->request_timeout_ms;
    arena_init(&s->memory, SESSION_ARENA_BYTES);
    buf_init(&s->body, RESPONSE_MAX_BYTES);
    progress_init(&s->progress);
}

const char *session_namespace(const struct session *s, const char *given)
{
    return given ? given : s->config.ns[0] ? s->config.ns : "default";
}

static const char *variable(const char *upper, const char *lower)
{
    const char *value = getenv(upper);
    value = value && value[0] ? value : getenv(lower);
    return value ? value : "";
}

/* The settings of lib/ipc/outbound_client.h. */
static int put_settings(struct session *s, struct buf *out, struct err *err)
{
    struct arena *a = &s->memory;
    struct json *settings = json_new(a, JSON_OBJECT);
    const bool https = !str_starts(str_of(s->config.server), STR("http://"));
    const char *proxy = s->config.proxy_url, *name = https ? "HTTPS_PROXY" : "HTTP_PROXY";
    struct http_proxy parsed;
    struct http_url url;
    if (!proxy[0]) {
        const char *no_proxy = variable("NO_PROXY", "no_proxy");
        proxy = variable(name, https ? "https_proxy" : "http_proxy");
        json_set_cstr(a, settings, "no_proxy", no_proxy);
        if (proxy[0] && http_proxy_parse(str_of(proxy), &parsed, err) < 0) {
            if (http_url_parse(str_of(s->config.server), &url, NULL) < 0 ||
                !http_proxy_bypassed(str_of(no_proxy), &url))
                return err_wrap(err, -E_SYNTAX, "%s is not an HTTP proxy", name);
            proxy = "";
        }
    }
    json_set_cstr(a, settings, https ? "https_proxy" : "http_proxy", proxy);
    json_set_bool(a, settings, "resolv_conf", true);
    json_write(out, settings);
    return a->failed || out->failed ? err_set(err, E_NOMEM, "out of memory") : 0;
}

int session_open(struct session *s, struct err *err)
{
    CLEANUP_BUF struct buf settings = {0};
    struct poll poll;
    buf_init(&settings, OUTBOUND_SETTINGS_BYTES);
    int rc = kubeconfig_load(&s->memory, &s->flags, &s->config, err);
    if (rc < 0 || (rc = put_settings(s, &settings, err)) < 0)
        return rc;
    if ((rc = workstation_poll_open(&poll)) < 0 || (rc = loop_new(poll, &s->loop)) < 0)
        return err_set(err, -rc, "cannot create an event loop: %s", err_text(rc));
    return outbound_client_of_child(s->loop, workstation_net(), buf_str(&settings), &s->outbound,
                                    err);
}

static int take_pin(struct session *s, const char *text, struct err *err)
{
    const struct str prefix = STR("sha256//"), all = str_of(text);
    char *pin = arena_alloc(&s->memory, all.n + 4);
    size_t n = 0;
    if (!pin || !str_starts(all, prefix) || base64_decode(pin, &n, str_of(text + prefix.n)) < 0 ||
        n != SHA256_BYTES)
        return err_set(err, E_INVALID, "--pin: expected sha256//BASE64, as on the node's screen");
    s->pin = str_make(pin, n);
    return 0;
}

static const char *rescue_url(struct arena *a, const char *address)
{
    const char *colon = strrchr(address, ':');
    if (colon && colon != strchr(address, ':') && address[0] != '[')
        return arena_printf(a, "https://[%s]:%d", address, RESCUE_DEFAULT_PORT);
    if (colon && !strchr(colon, ']'))
        return arena_printf(a, "https://%s", address);
    return arena_printf(a, "https://%s:%d", address, RESCUE_DEFAULT_PORT);
}

int session_open_rescue(struct session *s, const char *address, const char *pin, struct err *err)
{
    const bool insecure = s->flags.insecure;
    struct http_url url;
    int rc = 0;
    s->rescue = true;
    s->flags.insecure = false; /* it would drop the CA, which the node needs to see */
    s->flags.server = rescue_url(&s->memory, address);
    if (strchr(address, '/') || http_url_parse(str_of(s->flags.server), &url, NULL) < 0)
        rc = err_set(err, E_INVALID, "'%s': expected the node's address, as HOST[:PORT]", address);
    else if (pin)
        rc = take_pin(s, pin, err);
    if (rc < 0)
        return args_point_to_help(s->command, rc, err);
    if ((rc = session_open(s, err)) < 0)
        return rc;
    s->config.insecure = insecure && !pin;
    if (!s->config.cert_pem.n && !s->config.exec)
        return err_set(err, E_INVALID,
                       "the rescue port accepts only an administrator's client certificate, and "
                       "the kubeconfig has none");
    return 0;
}

void session_disconnect(struct session *s)
{
    url_tls_free(s->tls);
    s->tls = NULL;
}

int session_refresh_credential(struct session *s, struct err *err)
{
    const struct kubeconfig *c = &s->config;
    const bool expired = c->exec && loop_realtime_ns(s->loop) / 1000000 >= s->credential.expires_ms;
    if (s->tls && !expired)
        return 0;
    if (expired) {
        progress_clear(&s->progress); /* the plugin may print a prompt */
        const int rc = credential_plugin_run(&s->memory, c, &s->credential, err);
        if (rc < 0)
            return rc;
    }
    /* A node that never joined knows only the hash of the CA. */
    const struct str chain[] = {c->exec ? s->credential.cert_pem : c->cert_pem, STR("\n"),
                                c->ca_pem};
    const struct url_tls_options o = {
        .ca_pem = c->ca_pem,
        .pin = s->pin,
        .insecure = c->insecure,
        .cert_chain_pem = s->rescue && chain[0].n ? arena_join(&s->memory, chain, 3) : chain[0],
        .key_pem = c->exec ? s->credential.key_pem : c->key_pem};
    session_disconnect(s);
    const int rc = url_tls_new(outbound_client_urls(s->outbound), &o, &s->tls, err);
    return rc < 0 ? err_wrap(err, rc, "the kubeconfig's certificates") : 0;
}

void session_use_certificate(struct session *s, struct str ca_pem, struct str cert_pem,
                             struct str key_pem)
{
    struct kubeconfig *c = &s->config;
    c->ca_pem = ca_pem;
    c->insecure = c->insecure && !ca_pem.n;
    c->cert_pem = cert_pem;
    c->key_pem = key_pem;
    c->token = c->token_file = c->username = c->as = c->as_uid = "";
    c->as_groups = c->as_extra = c->exec = NULL;
    session_disconnect(s);
}

int session_finish(struct session *s, int rc, const struct err *err)
{
    progress_clear(&s->progress);
    url_tls_free(s->tls);
    outbound_client_free(s->outbound);
    if (s->loop)
        loop_free(s->loop);
    buf_done(&s->body);
    arena_done(&s->memory);
    return terminal_exit_status(rc, err);
}

const char *session_path(struct session *s, const char *prefix, const char *name,
                         const char *suffix)
{
    CLEANUP_BUF struct buf encoded = {0};
    buf_init(&encoded, LIMIT_BODY_BYTES);
    url_encode(&encoded, str_of(name));
    if (!prefix || !suffix || encoded.failed)
        return NULL;
    return arena_printf(s->arena, "%s%s%s", prefix, buf_cstr(&encoded), suffix);
}

/* ---- waiting ---- */

bool session_is_transient(int rc)
{
    return rc == -E_UNAVAILABLE || rc == -E_TIMEOUT || rc == -E_CLOSED || rc == -E_EOF;
}

bool session_is_unserved(const struct session *s)
{
    return !s->status || (s->status >= 502 && s->status <= 504);
}

int session_pause(struct session *s, int64_t delay_ms, struct err *err)
{
    int rc = loop_turn(s->loop, 0);
    const int64_t until_ms = loop_now_ms(s->loop) + delay_ms;
    while (rc == 0 && loop_now_ms(s->loop) < until_ms)
        rc = loop_turn(s->loop, (int)(until_ms - loop_now_ms(s->loop)));
    return rc < 0 ? err_set(err, E_INTERNAL, "event loop: %s", err_text(rc)) : 0;
}

/* After a transient failure, which `err` has. */
static int report_outage(struct session *s, struct err *err)
{
    const int64_t ms = s->outage_began_ms ? loop_now_ms(s->loop) - s->outage_began_ms : 0;
    const bool gone = s->outage_limit_ms && ms >= s->outage_limit_ms;
    const char *state = s->status ? "has been unavailable" : "has not responded";
    if (gone && !s->outlasts_outages)
        return err_wrap(err, -E_UNAVAILABLE, "%s %s for %lld seconds", s->config.server, state,
                        (long long)ms / 1000);
    if (ms >= 60 * 1000)
        progress_update(&s->progress, "waiting for the API, which %s for %lld min: %s", state,
                        (long long)ms / 60000, err->text);
    else
        progress_update(&s->progress, "waiting for the API: %s", err->text);
    return 0;
}

int session_wait(struct session *s, int64_t timeout_ms,
                 int (*check)(struct session *s, void *ctx, struct err *err), void *ctx,
                 struct err *err)
{
    CLEANUP_ARENA struct arena round = {0};
    struct arena *const outer = s->arena;
    arena_init(&round, SESSION_ARENA_BYTES);
    int rc = session_pause(s, 0, err);
    const int64_t began_ms = loop_now_ms(s->loop);
    struct backoff backoff = {0};
    int64_t outage_ms = -1; /* when the API was last away */
    while (rc == 0) {
        s->arena = &round;
        rc = check(s, ctx, err);
        s->arena = outer;
        arena_clear(&round);
        const int64_t now_ms = loop_now_ms(s->loop);
        const bool denied = rc < 0 && (s->status == 401 || s->status == 403);
        if (session_is_transient(rc))
            outage_ms = now_ms;
        if (session_is_transient(rc) ||
            (denied && outage_ms >= 0 && now_ms - outage_ms < DENIED_GRACE_MS))
            rc = report_outage(s, err);
        if (rc == 0 && timeout_ms && now_ms - began_ms >= timeout_ms)
            rc = err_set(err, E_TIMEOUT, "timed out: %s", s->progress.last);
        if (rc == 0)
            rc = session_pause(s, backoff_next(&backoff, POLL_FIRST_MS, POLL_MAX_MS), err);
    }
    progress_clear(&s->progress);
    return rc < 0 ? rc : 0;
}

int session_each(struct session *s, const char *path, bool paged,
                 void (*visit)(void *ctx, const struct json *item), void *ctx, struct err *err)
{
    struct arena *lasting = s->arena;
    CLEANUP_ARENA struct arena page;
    struct json *list = NULL;
    arena_init(&page, SESSION_ARENA_BYTES);
    const char *prefix =
        path && paged ? arena_printf(lasting, "%s?limit=500&continue=", path) : path;
    do {
        const char *next =
            prefix ? session_path(s, prefix, json_path_cstr(list, "metadata.continue"), "") : NULL;
        arena_clear(&page);
        s->arena = &page;
        const int rc = session_get(s, next, &list, err);
        s->arena = lasting;
        if (rc < 0)
            return rc;
        for (const struct json *item = json_first(json_get(list, "items")); item; item = item->next)
            visit(ctx, item);
    } while (paged && json_path_str(list, "metadata.continue").n);
    return 0;
}

int session_get_nodes(struct session *s, const struct json **ret_nodes, struct err *err)
{
    struct json *list = NULL;
    const int rc = session_get(s, "/api/v1/nodes", &list, err);
    if (rc < 0)
        return rc;
    struct json *nodes = json_new(s->arena, JSON_ARRAY);
    for (const struct json *n = json_first(json_get(list, "items")); n; n = n->next)
        if (node_is_foreign(n))
            terminal_line(stderr, "keelson: skipping node %s, which does not run Keelson",
                          json_path_cstr(n, "metadata.name"));
        else
            json_append(s->arena, nodes, json_clone(s->arena, n));
    if (s->arena->failed)
        return err_set(err, E_NOMEM, "out of memory");
    if (!json_count(nodes))
        return err_set(err, E_NOT_FOUND, "the cluster has no nodes that run Keelson");
    *ret_nodes = nodes;
    return 0;
}
