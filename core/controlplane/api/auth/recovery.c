/* See recovery.h. */
#include "controlplane/api/auth/recovery.h"

#include "controlplane/api/client_certificate.h"
#include "controlplane/api/object.h"
#include "controlplane/api/reply.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/port/credentials.h"

enum { RETRY_MS = 5000 };

struct access_recovery {
    struct api *api; /* NULL: to be freed when the store responds */
    struct cert_info info;
    bool recorded, in_store;
    int64_t retry_at_ms;
    char pem[];
};

static const struct access_recovery *current(struct api *api)
{
    const struct access_recovery *c = api->access_recovery;
    return c && api_now_us(api) / 1000000 <= c->info.not_after_s ? c : NULL;
}

bool access_recovery_requested(const struct api_request *r)
{
    return current(r->api) && cstr_eq(r->url.verb, "get") && str_is(r->url.path, RECOVERY_PATH);
}

void access_recovery_serve(struct api_request *r)
{
    CLEANUP_BUF struct buf text = {0};
    struct json *body = json_new(&r->arena, JSON_OBJECT);
    buf_init(&text, LIMIT_BODY_BYTES);
    json_set_cstr(&r->arena, body, "certificate", r->api->access_recovery->pem);
    json_set_cstr(&r->arena, body, "ca", r->api->ca_pem);
    json_write(&text, body);
    if (r->arena.failed || text.failed)
        fail_memory(r);
    else
        reply_bytes(r, 200, "application/json", buf_str(&text));
}

static struct store_op put_event(struct arena *a, struct api *api, const struct json *record)
{
    char uid[37];
    const char *now = json_path_cstr(record, "metadata.creationTimestamp");
    const struct str name =
        str_of(arena_printf(a, "recovery.%s", json_path_cstr(record, "metadata.name")));
    struct json *event = json_new(a, JSON_OBJECT), *meta = json_object_at(a, event, "metadata");
    struct json *about = json_object_at(a, event, "involvedObject");
    crypto_uuid(uid);
    json_set_str(a, meta, "name", name);
    json_set_cstr(a, meta, "namespace", "default");
    json_set_cstr(a, meta, "uid", uid);
    json_set_cstr(a, meta, "creationTimestamp", now);
    json_set_cstr(a, about, "kind", "Node");
    json_set_cstr(a, about, "name", api->node_name);
    json_set_cstr(a, about, "uid", api->node_name); /* as in a kubelet's events */
    json_set_cstr(a, event, "reason", "AccessRecovered");
    json_set_str(a, event, "message",
                 str_of(arena_printf(a,
                                     "Somebody with access to this machine left " RECOVERY_FILE
                                     ", and was issued an administrator's certificate as %s",
                                     json_path_cstr(record, "spec.user"))));
    json_set_path(a, event, "source.component", json_new_cstr(a, "keelson"));
    json_set_cstr(a, event, "firstTimestamp", now);
    json_set_cstr(a, event, "lastTimestamp", now);
    json_set_i64(a, event, "count", 1);
    json_set_cstr(a, event, "type", "Warning");
    return (struct store_op){.key = object_key_of(a, "", "events", STR("default"), name),
                             .value = client_certificate_encode(a, event)};
}

static void stored(void *ctx, const struct store_result *result)
{
    struct access_recovery *c = ctx;
    c->in_store = false;
    c->recorded = result->rc == 0 || result->rc == -E_CONFLICT; /* before control restarted */
    if (!c->api)
        mem_free(c);
}

static void record(struct api *api, struct access_recovery *c)
{
    CLEANUP_ARENA struct arena a = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct client_certificate issued = {
        .user = c->info.common_name,
        .requested_by = arena_printf(&a, RECOVERY_FILE " on %s", api->node_name),
        .groups = {c->info.orgs[0]},
        .group_count = 1};
    if (a.failed || cert_outline(str_of(c->pem), &issued.outline) < 0)
        return;
    const struct json *object = client_certificate_object(&a, &issued, api_now_us(api));
    const struct store_op ops[] = {client_certificate_put(&a, object), put_event(&a, api, object)};
    const struct store_compare absent = {.kind = STORE_COMPARE_MOD_REVISION, .key = ops[0].key};
    c->in_store = !a.failed && store_txn(api->store, &absent, 1, ops, 2, stored, c) == 0;
}

void access_recovery_tick(struct api *api)
{
    struct access_recovery *c = api->access_recovery;
    if (!current(api) || c->recorded || c->in_store || loop_now_ms(api->loop) < c->retry_at_ms)
        return;
    c->retry_at_ms = loop_now_ms(api->loop) + RETRY_MS;
    record(api, c);
}

void access_recovery_free(struct api *api)
{
    struct access_recovery *c = api->access_recovery;
    api->access_recovery = NULL;
    if (c && c->in_store)
        c->api = NULL;
    else
        mem_free(c);
}

int api_recovery_certificate(struct api *api, struct str pem, struct err *err)
{
    if (!pem.n || (api->access_recovery && str_is(pem, api->access_recovery->pem)))
        return 0;
    struct access_recovery *c = mem_zalloc(sizeof *c + pem.n + 1);
    const int rc = c ? cert_parse(pem, &c->info, err) : err_set(err, E_NOMEM, "out of memory");
    if (rc < 0 || !c) {
        mem_free(c);
        return rc;
    }
    c->api = api;
    memcpy(c->pem, pem.p, pem.n);
    access_recovery_free(api);
    api->access_recovery = c;
    return 0;
}
