/* See certificate_report.h. */
#include "controlplane/join/certificate_report.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { RETRY_MS = 5000, TRUST_FIRST_MS = 1000, TRUST_MAX_MS = 60 * 60 * 1000, TRUST_CHECKS = 12 };

static void set_time(struct arena *a, struct json *notes, const char *name, int64_t seconds)
{
    char text[TIME_TEXT];
    time_format(seconds * 1000000, text);
    json_set_cstr(a, notes, name, text);
}

static int describe(const struct certificate_report *r, struct arena *a, struct json *notes)
{
    const struct tls_config *own = api_client_credentials(r->api);
    struct cert_info cert;
    uint8_t digest[SHA256_BYTES];
    char text[SHA256_HEX];
    int rc = cert_parse(own->cert_chain_pem, &cert, NULL);
    if (rc < 0 || (rc = cert_public_hash(own->cert_chain_pem, digest, NULL)) < 0)
        return rc;
    trust_id_format(own->trust_pem, text);
    json_set_cstr(a, notes, NODE_TRUST, text);
    issuer_id_format(cert.issuer_id == r->serving_issuer ? cert.issuer_id : 0, text);
    json_set_cstr(a, notes, NODE_ISSUER, text);
    if (r->env->start.join.role != JOIN_WORKER) /* its keys are new at each start */
        return 0;
    hex_encode(text, digest, sizeof digest);
    json_set_cstr(a, notes, NODE_CLIENT_KEY, text);
    set_time(a, notes, NODE_SERVING_EXPIRY, r->serving_until_s);
    set_time(a, notes, NODE_EXPIRY,
             cert.not_after_s < r->serving_until_s ? cert.not_after_s : r->serving_until_s);
    return 0;
}

static void patched(void *ctx, const struct client_reply *reply)
{
    struct certificate_report *r = ctx;
    r->call = NULL;
    if (reply->rc < 0 && reply->status && reply->status != 404)
        log_warn("cannot report the node's certificates: %s", reply->message);
    loop_timer_set(r->env->loop, &r->report_timer, reply->rc < 0 ? RETRY_MS : TRUST_FIRST_MS);
}

static int patch(struct certificate_report *r, struct arena *a, const struct json *body)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, body);
    const struct client_request request = {
        .method = "PATCH",
        .path = client_path(a, NULL, "v1", NULL, "nodes", r->env->start.node_name, NULL),
        .content_type = "application/merge-patch+json",
        .body = buf_str(&text)};
    return a->failed || text.failed ? -E_NOMEM
                                    : client_do(r->client, &request, patched, r, &r->call);
}

static void report(void *ctx)
{
    struct certificate_report *r = ctx;
    CLEANUP_ARENA struct arena a;
    const struct object *node = cache_get(r->self, "", r->env->start.node_name);
    bool differs = false;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!node || r->call)
        return;
    const struct json *have = json_path(object_json(node, &a), "metadata.annotations");
    struct json *body = json_new(&a, JSON_OBJECT);
    struct json *notes = json_object_at(&a, json_object_at(&a, body, "metadata"), "annotations");
    int rc = describe(r, &a, notes);
    for (const struct json *m = json_first(notes); m; m = m->next)
        differs |= !json_equal(m, json_get_str(have, m->key));
    if (rc < 0 || a.failed || (differs && patch(r, &a, body) < 0))
        loop_timer_set(r->env->loop, &r->report_timer, RETRY_MS);
}

/* Repeated, because the API server that responds may not have the new bundle yet. */
static void check_trust(void *ctx)
{
    struct certificate_report *r = ctx;
    char own[CERTIFICATE_ID_BYTES];
    trust_id_format(api_client_credentials(r->api)->trust_pem, own);
    if (cstr_eq(own, r->wanted) || r->trust_backoff.failures == TRUST_CHECKS)
        return;
    identity_check_trust(api_client_identity(r->api));
    loop_timer_set(r->env->loop, &r->trust_timer,
                   backoff_next(&r->trust_backoff, TRUST_FIRST_MS, TRUST_MAX_MS));
}

static void node_changed(void *ctx, struct object *old, struct object *new)
{
    struct certificate_report *r = ctx;
    CLEANUP_ARENA struct arena a;
    (void)old;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!new)
        return;
    const struct str wanted = json_str(
        json_get(json_path(object_read(new, &a), "metadata.annotations"), NODE_WANTED_TRUST));
    if (!loop_timer_armed(&r->report_timer))
        loop_timer_set(r->env->loop, &r->report_timer, 0);
    if (wanted.n != sizeof r->wanted - 1 || str_is(wanted, r->wanted))
        return;
    STR_MUST_COPY(r->wanted, sizeof r->wanted, wanted);
    backoff_reset(&r->trust_backoff);
    loop_timer_set(r->env->loop, &r->trust_timer, 0);
}

void certificate_report_update(struct certificate_report *r, const struct keys_identity *serving)
{
    struct cert_info cert;
    if (cert_parse(serving->cert_pem, &cert, NULL) < 0)
        return;
    r->serving_until_s = cert.not_after_s;
    r->serving_issuer = cert.issuer_id;
    if (!r->listener)
        return;
    loop_timer_set(r->env->loop, &r->report_timer, 0);
    if (r->wanted[0] && !loop_timer_armed(&r->trust_timer)) { /* a late response may be outdated */
        backoff_reset(&r->trust_backoff);
        loop_timer_set(r->env->loop, &r->trust_timer, TRUST_FIRST_MS);
    }
}

int certificate_report_start(struct certificate_report *r, struct role_env *env,
                             struct api_client *api, struct client *client, struct cache *self)
{
    static const struct cache_handlers handlers = {.changed = node_changed};
    if (r->listener)
        return 0;
    r->env = env;
    r->api = api;
    r->client = client;
    r->self = self;
    loop_timer_init(&r->report_timer, report, r);
    loop_timer_init(&r->trust_timer, check_trust, r);
    return cache_listen(self, &handlers, r, &r->listener);
}

void certificate_report_done(struct certificate_report *r)
{
    if (!r->listener)
        return;
    cache_unlisten(r->listener);
    loop_timer_cancel(r->env->loop, &r->report_timer);
    loop_timer_cancel(r->env->loop, &r->trust_timer);
    if (r->call)
        client_cancel(r->client, r->call);
    r->listener = NULL;
    r->call = NULL;
}
