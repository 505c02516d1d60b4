/* CertificateRevocations: defaults and validation. api/auth/revocations.h enforces them. */
#include "api/auth/revocations.h"
#include "api/machine/machine.h"
#include "api/server.h"
#include "api/status.h"
#include "codec/time.h"
#include "port/credentials.h"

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

static int commit(struct write *w)
{
    struct store_snapshot *snap;
    if (!w->is_create)
        return 0;
    if (store_snapshot_take(w->api->store, &snap) < 0)
        return fail_memory(w->r);
    const uint64_t count =
        store_snapshot_count(snap, STR(REVOCATIONS_KEY), STR(REVOCATIONS_KEY_END));
    store_snapshot_release(snap);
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
