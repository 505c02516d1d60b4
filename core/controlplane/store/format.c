/* See format.h. The value is the number in decimal. */
#include "controlplane/store/format.h"

#include <stdio.h>

#include "lib/base/log.h"
#include "lib/release/version.h"

/* A copy of the format that a cluster was created with, made when that is raised. */
#define INITIAL_KEY "!initial-format"

uint32_t store_format_of(const struct store_value *v)
{
    int64_t format;
    if (!v)
        return 1;
    /* A value of another form is that of a later release. */
    if (str_to_i64(store_value_bytes(v), &format) < 0 || format < 1 || format > UINT32_MAX)
        return UINT32_MAX;
    return (uint32_t)format;
}

uint32_t store_format(struct store *s)
{
    return store_format_of(store_get(s, STR(STORE_FORMAT_KEY)));
}

/* A new cluster writes its format before its first object. An older one has changed the key since,
 * or has written it later. */
bool store_format_is_initial(struct store *s)
{
    const struct store_value *format = store_get(s, STR(STORE_FORMAT_KEY));
    const struct store_value *first = store_get(s, STR("/core/namespaces/kube-system"));
    return format && (!first || format->mod_revision < first->create_revision);
}

uint32_t store_format_initial(struct store *s)
{
    if (store_format_is_initial(s))
        return store_format(s);
    return store_format_of(store_get(s, STR(INITIAL_KEY)));
}

int store_format_check(struct store *s, struct err *err)
{
    uint32_t format = store_format(s);
    if (format <= RELEASE_FORMAT_READS_MAX)
        return 0;
    return err_set(err, E_UNSUPPORTED,
                   "the store has format %u, and release %s reads formats up to %d: run the newer "
                   "release again, or restore a backup from before the upgrade",
                   format, keelson_version, RELEASE_FORMAT_READS_MAX);
}

static uint32_t current(void *ctx)
{
    return store_format(ctx);
}

static void raised(void *ctx, const struct store_result *result)
{
    if (result->rc == 0)
        log_info("the stored format is now %u", store_format(ctx));
    else if (result->rc != -E_CONFLICT && result->rc != -E_CLOSED)
        log_warn("raising the stored format: %s", err_text(result->rc));
}

static int raise_format(void *ctx, uint32_t format)
{
    struct store *s = ctx;
    const struct store_value *v = store_get(s, STR(STORE_FORMAT_KEY));
    char text[16];
    if (format <= store_format(s))
        return 0;
    snprintf(text, sizeof text, "%u", format);
    const struct store_compare unchanged = {.kind = STORE_COMPARE_MOD_REVISION,
                                            .key = STR(STORE_FORMAT_KEY),
                                            .revision = v ? v->mod_revision : 0};
    struct store_op puts[2];
    size_t count = 0;
    if (store_format_is_initial(s))
        puts[count++] = (struct store_op){.key = STR(INITIAL_KEY), .value = store_value_bytes(v)};
    puts[count++] = (struct store_op){.key = STR(STORE_FORMAT_KEY), .value = str_of(text)};
    return store_txn(s, &unchanged, 1, puts, count, raised, s);
}

int store_format_init(struct store *s)
{
    struct store_snapshot *snapshot;
    int rc = store_snapshot_take(s, &snapshot);
    if (rc < 0)
        return rc;
    /* Not by the revision: that of an external etcd counts its other writes too. */
    const bool is_new = store_snapshot_count(snapshot, STR("/"), STR("0")) == 0;
    store_snapshot_release(snapshot);
    return is_new ? raise_format(s, RELEASE_FORMAT_WRITES) : 0;
}

struct stored_format store_format_port(struct store *s)
{
    return (struct stored_format){
        .newest = RELEASE_FORMAT_WRITES, .current = current, .raise = raise_format, .ctx = s};
}
