/* CertificateRevocations: defaults and validation. controlplane/api/auth/revocations.h enforces
 * them. */
#include "controlplane/api/auth/revocations.h"
#include "controlplane/api/client_certificate.h"
#include "controlplane/api/machine/machine.h"
#include "controlplane/api/server.h"
#include "controlplane/api/status.h"
#include "lib/codec/time.h"
#include "lib/port/credentials.h"

enum { USER_MAX_BYTES = 255, REASON_MAX_BYTES = 1024 };

static int64_t latest_us(const struct write *w)
{
    return w->now_us + (int64_t)REVOCATION_MARGIN_S * 1000000;
}

static void prepare_create(struct write *w)
{
    char text[TIME_TEXT];
    time_format(latest_us(w), text);
    if (!json_path_str(w->object, "spec.publicKeySHA256").n)
        set_missing(w->a, json_object_at(w->a, w->object, "spec"), "issuedBefore", text);
}

/* A manifest that leaves the time out can be applied again. */
static void prepare_update(struct write *w)
{
    const char *before = json_path_cstr(w->old, "spec.issuedBefore");
    if (before[0])
        set_missing(w->a, json_get(w->object, "spec"), "issuedBefore", before);
}

static void check_user(struct write *w, const struct field *f, struct str user)
{
    bool printable = true;
    for (size_t i = 0; i < user.n; i++)
        printable = printable && (unsigned char)user.p[i] >= ' ';
    if (!user.n)
        field_required(&w->errors, f, "the common name of the certificate");
    else if (user.n > USER_MAX_BYTES)
        field_too_long(&w->errors, f, USER_MAX_BYTES);
    else if (!printable)
        field_invalid_str(&w->errors, f, user, "must not contain control characters");
}

static void validate(struct write *w)
{
    const struct field *f = FIELD(NULL, "spec");
    const struct json *spec = json_get(w->object, "spec");
    const struct str key = json_path_str(spec, "publicKeySHA256");
    const struct str before = json_path_str(spec, "issuedBefore");
    uint8_t hash[SHA256_BYTES];
    check_user(w, FIELD(f, "user"), json_path_str(spec, "user"));
    if (key.n && hex_decode(hash, sizeof hash, key) < 0)
        field_invalid_str(&w->errors, FIELD(f, "publicKeySHA256"), key,
                          "must be 64 hexadecimal digits");
    if (key.n && before.n)
        field_forbidden(&w->errors, FIELD(f, "issuedBefore"),
                        "a key is revoked whenever its certificates were issued");
    /* It would also revoke what the user is issued later, even by a recovery. */
    if (w->is_create && time_text_ms(before, 0) * 1000 > latest_us(w))
        field_invalid_str(&w->errors, FIELD(f, "issuedBefore"), before,
                          "must not be in the future; leave it out to revoke all certificates");
    if (json_path_str(spec, "reason").n > REASON_MAX_BYTES)
        field_too_long(&w->errors, FIELD(f, "reason"), REASON_MAX_BYTES);
}

static void validate_update(struct write *w)
{
    static const char *const fixed[] = {"user", "publicKeySHA256", "issuedBefore"};
    const struct json *spec = json_get(w->object, "spec"), *old = json_get(w->old, "spec");
    for (size_t i = 0; i < sizeof fixed / sizeof fixed[0]; i++)
        field_check_immutable(&w->errors, FIELD(FIELD(NULL, "spec"), fixed[i]),
                              json_get(spec, fixed[i]), json_get(old, fixed[i]));
}

/* Adds a revocation of the record's key, which is deleted with the one that is being created. */
static void revoke_key(struct write *w, const struct json *record)
{
    struct arena *a = w->a;
    char uid[37];
    struct json *object = json_new(a, JSON_OBJECT), *meta = json_object_at(a, object, "metadata");
    struct json *spec = json_object_at(a, object, "spec"), *owner = json_new(a, JSON_OBJECT);
    crypto_uuid(uid);
    json_set_cstr(a, meta, "name", uid);
    json_set_cstr(a, meta, "uid", uid);
    json_set_cstr(a, meta, "creationTimestamp", w->now);
    json_set_cstr(a, owner, "apiVersion", MACHINE_GROUP "/v1alpha1");
    json_set_cstr(a, owner, "kind", "CertificateRevocation");
    json_set_str(a, owner, "name", json_path_str(w->object, "metadata.name"));
    json_set_str(a, owner, "uid", json_path_str(w->object, "metadata.uid"));
    json_append(a, json_array_at(a, meta, "ownerReferences"), owner);
    json_set_str(a, spec, "publicKeySHA256", json_path_str(record, "spec.publicKeySHA256"));
    json_set_cstr(a, spec, "reason", "dated after the revocation of its user; a clock was wrong");
    json_set_str(a, spec, "user", json_path_str(record, "spec.user"));
    write_put(w, str_of(arena_printf(a, REVOCATIONS_KEY "%s", uid)),
              client_certificate_encode(a, object));
}

struct later_certificates {
    struct write *w;
    struct str user;
    int64_t since_ms;
    uint64_t count;
};

static bool revoke_if_later(void *ctx, struct store_value *v)
{
    struct later_certificates *later = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *record;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    if (json_parse(&a, store_value_bytes(v), NULL, &record, NULL) < 0) {
        later->w->a->failed = true;
        return false;
    }
    if (str_eq(json_path_str(record, "spec.user"), later->user) &&
        time_text_ms(json_path_str(record, "spec.issueTime"), 0) >= later->since_ms) {
        revoke_key(later->w, record);
        later->count++;
    }
    return true;
}

/* The default of issuedBefore stands for all of the user's certificates. It misses some if this
 * node's clock is behind, or their issuer's was ahead. Returns the number of added revocations. */
static uint64_t revoke_later_certificates(struct write *w, struct store_snapshot *snap)
{
    struct later_certificates later = {
        .w = w,
        .user = json_path_str(w->object, "spec.user"),
        .since_ms = time_text_ms(json_path_str(w->object, "spec.issuedBefore"), 0)};
    if (later.since_ms / 1000 == latest_us(w) / 1000000)
        store_snapshot_range(snap, STR(CLIENT_CERTIFICATES_KEY), STR(CLIENT_CERTIFICATES_KEY_END),
                             revoke_if_later, &later);
    return later.count;
}

static int commit(struct write *w)
{
    struct store_snapshot *snap;
    if (!w->is_create)
        return 0;
    if (store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    const uint64_t count =
        store_snapshot_count(snap, STR(REVOCATIONS_KEY), STR(REVOCATIONS_KEY_END)) +
        revoke_later_certificates(w, snap);
    store_snapshot_release(snap);
    if (w->a->failed)
        return fail_memory(w->r);
    if (count < REVOCATIONS_MAX)
        return 0;
    const char *why =
        arena_printf(w->a,
                     "the limit of %d revocations is reached: delete those of users whose "
                     "certificates have expired, or rotate the CA",
                     REVOCATIONS_MAX);
    return why ? fail_forbidden(w->r, w->resource, w->name, why) : fail_memory(w->r);
}

const struct kind kind_certificate_revocation = {
    .group = MACHINE_GROUP,
    .resource = "certificaterevocations",
    .prepare_create = prepare_create,
    .prepare_update = prepare_update,
    .validate = validate,
    .validate_update = validate_update,
    .commit = commit,
};
