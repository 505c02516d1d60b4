/* See certificate_report.h. */
#include "controlplane/join/certificate_report.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { TRUST_FIRST_MS = 1000, TRUST_MAX_MS = 60 * 60 * 1000, TRUST_CHECKS = 12 };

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

static void report(void *ctx)
{
    struct certificate_report *r = ctx;
    CLEANUP_ARENA struct arena a;
    const struct object *node = cache_get(r->self, "", r->env->start.node_name);
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (!node)
        return;
    struct json *patch = json_new(&a, JSON_OBJECT);
    const int rc =
        describe(r, &a, json_object_at(&a, json_object_at(&a, patch, "metadata"), "annotations"));
    a.failed |= rc == -E_NOMEM;
    if (rc < 0 && !a.failed)
        log_warn("cannot read the node's client certificate: %s", err_text(rc));
    else
        node_writer_sync(&r->writer, &a, object_json(node, &a), patch, NULL);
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
    node_writer_wake(&r->writer);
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
    node_writer_wake(&r->writer);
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
    r->self = self;
    node_writer_init(&r->writer, &(struct node_writer_options){.client = client,
                                                               .node_name = env->start.node_name,
                                                               .subject = "certificate annotations",
                                                               .ready = report,
                                                               .ctx = r});
    loop_timer_init(&r->trust_timer, check_trust, r);
    return cache_listen(self, &handlers, r, &r->listener);
}

void certificate_report_done(struct certificate_report *r)
{
    if (!r->listener)
        return;
    cache_unlisten(r->listener);
    node_writer_done(&r->writer);
    loop_timer_cancel(r->env->loop, &r->trust_timer);
    r->listener = NULL;
}
