/* See client_certificate.h. */
#include "controlplane/api/client_certificate.h"

#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "kube/machine_api/node_certificates.h"
#include "lib/codec/time.h"

enum { NAME_DIGITS = 20, PRUNE_SAMPLE = 64 };

static void set_time(struct arena *a, struct json *object, const char *key, int64_t us)
{
    char text[TIME_TEXT];
    time_format(us, text);
    json_set_cstr(a, object, key, text);
}

struct json *client_certificate_object(struct arena *a, const struct client_certificate *c,
                                       int64_t now_us)
{
    char hex[SHA256_HEX], uid[37], issuer[CERTIFICATE_ID_BYTES];
    struct json *object = json_new(a, JSON_OBJECT), *meta = json_object_at(a, object, "metadata");
    struct json *spec = json_object_at(a, object, "spec");
    hex_encode(hex, c->outline.fingerprint, SHA256_BYTES);
    crypto_uuid(uid);
    json_set_str(a, meta, "name", str_make(hex, NAME_DIGITS));
    json_set_cstr(a, meta, "uid", uid);
    set_time(a, meta, "creationTimestamp", now_us);
    json_set_cstr(a, spec, "certificateSHA256", hex);
    set_time(a, spec, "expirationTime", c->outline.not_after_s * 1000000);
    for (size_t i = 0; i < c->group_count; i++)
        json_append(a, json_array_at(a, spec, "groups"), json_new_cstr(a, c->groups[i]));
    set_time(a, spec, "issueTime", c->outline.issued_s * 1000000);
    issuer_id_format(c->outline.issuer_id, issuer);
    json_set_cstr(a, spec, "issuerID", issuer);
    hex_encode(hex, c->outline.public_hash, SHA256_BYTES);
    json_set_cstr(a, spec, "publicKeySHA256", hex);
    json_set_cstr(a, spec, "requestedBy", c->requested_by);
    json_set_cstr(a, spec, "user", c->user);
    return object;
}

struct str client_certificate_encode(struct arena *a, const struct json *object)
{
    CLEANUP_BUF struct buf text = {0};
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, object);
    a->failed |= text.failed;
    return arena_str(a, buf_str(&text));
}

struct store_op client_certificate_put(struct arena *a, const struct json *object)
{
    return (struct store_op){.key = str_of(arena_printf(a, CLIENT_CERTIFICATES_KEY "%s",
                                                        json_path_cstr(object, "metadata.name"))),
                             .value = client_certificate_encode(a, object)};
}

struct pruning {
    struct write *w;
    unsigned left;
};

static bool prune(void *ctx, struct store_value *v)
{
    struct pruning *p = ctx;
    struct json *object;
    if (!p->left || json_parse(p->w->a, store_value_bytes(v), NULL, &object, NULL) < 0)
        return false;
    p->left--;
    if (time_text_ms(json_path_str(object, "spec.expirationTime"), 0) < p->w->now_us / 1000)
        write_remove(p->w, arena_str(p->w->a, store_value_key(v)));
    return true;
}

int client_certificate_record(struct write *w, const struct client_certificate *c)
{
    const struct store_op put =
        client_certificate_put(w->a, client_certificate_object(w->a, c, w->now_us));
    struct pruning pruning = {w, PRUNE_SAMPLE};
    struct store_snapshot *snap;
    if (w->a->failed || store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    /* Names are hashes, so the records that follow the new one are a random sample. */
    store_snapshot_range(snap, put.key, STR(CLIENT_CERTIFICATES_KEY_END), prune, &pruning);
    store_snapshot_range(snap, STR(CLIENT_CERTIFICATES_KEY), put.key, prune, &pruning);
    const bool known = store_snapshot_get(snap, put.key);
    store_snapshot_release(snap);
    if (!known)
        write_put(w, put.key, put.value);
    return w->a->failed ? fail_memory(w->r) : 0;
}
