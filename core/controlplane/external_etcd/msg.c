/* See msg.h. Fields that are not known are passed over, as protobuf wants it. */
#include "controlplane/external_etcd/msg.h"

#include <string.h>

/* ---- requests ---- */

void mirror_put_wanted(struct buf *out, const struct mirror_wanted *w)
{
    protowire_put_bytes(out, 1, w->key);
    protowire_put_bytes(out, 2, w->end);
    protowire_put_i64(out, 3, w->limit);
    protowire_put_i64(out, 4, w->revision);
    protowire_put_bool(out, 9, w->count_only);
}

void mirror_put_watch(struct buf *out, const struct mirror_wanted *w)
{
    size_t n = protowire_bytes_size(w->key.n) + protowire_bytes_size(w->end.n) + protowire_u64_size((uint64_t)w->revision) + 4;
    protowire_put_head(out, 1, n);
    protowire_put_bytes(out, 1, w->key);
    protowire_put_bytes(out, 2, w->end);
    protowire_put_i64(out, 3, w->revision);
    protowire_put_bool(out, 4, true); /* progress_notify */
    protowire_put_bool(out, 8, true); /* fragment */
}

void mirror_put_progress(struct buf *out)
{
    protowire_put_head(out, 3, 0);
}

enum { COMPARE_LESS = 2, COMPARE_GREATER = 1, TARGET_CREATE = 1, TARGET_MOD = 2, FIELD_CREATE = 5, FIELD_MOD = 6, FIELD_END = 64 };

void mirror_put_test(struct buf *out, enum mirror_test test, struct str key, struct str end, int64_t revision)
{
    uint64_t result = test == TEST_MOD_BELOW ? COMPARE_LESS : test == TEST_EXISTS ? COMPARE_GREATER : 0;
    bool exists = test == TEST_EXISTS;
    /* The number stands also when it is 0; the head of field 64 has two bytes. */
    size_t number = 1 + protowire_varint_size(exists ? 0 : (uint64_t)revision);
    size_t range = end.n ? 2 + protowire_varint_size(end.n) + end.n : 0;
    protowire_put_head(out, 1, protowire_u64_size(result) + 2 + protowire_bytes_size(key.n) + number + range);
    protowire_put_u64(out, 1, result);
    protowire_put_u64(out, 2, exists ? TARGET_CREATE : TARGET_MOD);
    protowire_put_bytes(out, 3, key);
    protowire_put_varint(out, (exists ? FIELD_CREATE : FIELD_MOD) << 3);
    protowire_put_varint(out, exists ? 0 : (uint64_t)revision);
    protowire_put_bytes(out, FIELD_END, end);
}

/* The head of one operation in `success`, with its request of kind `field` and size n. */
static void put_op(struct buf *out, uint32_t field, size_t n)
{
    protowire_put_head(out, 2, 1 + protowire_varint_size(n) + n);
    protowire_put_head(out, field, n);
}

void mirror_put_put(struct buf *out, struct str key, struct str value, int64_t lease)
{
    put_op(out, 2, protowire_bytes_size(key.n) + protowire_bytes_size(value.n) + protowire_u64_size((uint64_t)lease));
    protowire_put_bytes(out, 1, key);
    protowire_put_bytes(out, 2, value);
    protowire_put_i64(out, 3, lease);
}

void mirror_put_delete(struct buf *out, struct str key, struct str end)
{
    put_op(out, 3, protowire_bytes_size(key.n) + protowire_bytes_size(end.n));
    protowire_put_bytes(out, 1, key);
    protowire_put_bytes(out, 2, end);
}

/* ---- answers ---- */

static int read_header(struct str m, struct mirror_answer *a)
{
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0) {
        if (f.number == 1 && f.wire == PROTOWIRE_VARINT)
            a->cluster = f.value;
        else if (f.number == 3 && f.wire == PROTOWIRE_VARINT)
            a->revision = (int64_t)f.value;
    }
    return rc;
}

int mirror_read(struct str m, struct mirror_answer *ret_answer)
{
    struct mirror_answer a = {.rest = m};
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0) {
        if (f.number == 1 && f.wire == PROTOWIRE_BYTES && (rc = read_header(f.bytes, &a)) < 0)
            return rc;
        if (f.number > 1 && f.number < 8 && f.wire == PROTOWIRE_VARINT)
            a.numbers[f.number] = f.value;
        else if (f.number == 6 && f.wire == PROTOWIRE_BYTES)
            a.reason = f.bytes;
    }
    if (rc == 0)
        *ret_answer = a;
    return rc;
}

static int read_kv(struct str m, struct mirror_kv *kv)
{
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&m, &f)) > 0) {
        struct str *text = f.number == 1 ? &kv->key : f.number == 5 ? &kv->value : NULL;
        int64_t *number = f.number == 2   ? &kv->create_revision
                          : f.number == 3 ? &kv->mod_revision
                          : f.number == 4 ? &kv->version
                                          : NULL;
        if ((text && f.wire != PROTOWIRE_BYTES) || (number && f.wire != PROTOWIRE_VARINT))
            return -E_SYNTAX;
        if (text)
            *text = f.bytes;
        else if (number)
            *number = (int64_t)f.value;
    }
    return rc;
}

/* A pair that can be: it was made before it was changed, and has a key. */
static bool possible(const struct mirror_kv *kv)
{
    return kv->key.n && kv->mod_revision > 0 &&
           (kv->is_deleted || (kv->create_revision > 0 && kv->create_revision <= kv->mod_revision && kv->version > 0));
}

/* The next message that is field `number` of the answer. */
static int next(struct mirror_answer *a, uint32_t number, struct str *ret_message)
{
    struct protowire_field f;
    int rc;
    while ((rc = protowire_next(&a->rest, &f)) > 0)
        if (f.number == number && f.wire == PROTOWIRE_BYTES) {
            *ret_message = f.bytes;
            return 1;
        }
    return rc;
}

int mirror_next_kv(struct mirror_answer *a, struct mirror_kv *ret_kv)
{
    struct mirror_kv kv = {0};
    struct str m;
    int rc = next(a, 2, &m);
    if (rc > 0 && (read_kv(m, &kv) < 0 || !possible(&kv)))
        rc = -E_SYNTAX;
    if (rc > 0)
        *ret_kv = kv;
    return rc;
}

int mirror_next_event(struct mirror_answer *a, struct mirror_kv *ret_kv)
{
    struct mirror_kv kv = {0};
    struct protowire_field f;
    struct str m;
    int rc = next(a, 11, &m);
    if (rc <= 0)
        return rc;
    while ((rc = protowire_next(&m, &f)) > 0) {
        if (f.number == 1 && f.wire == PROTOWIRE_VARINT)
            kv.is_deleted = f.value == 1;
        else if (f.number == 2 && f.wire == PROTOWIRE_BYTES && read_kv(f.bytes, &kv) < 0)
            return -E_SYNTAX;
    }
    if (rc < 0 || !possible(&kv))
        return -E_SYNTAX;
    *ret_kv = kv;
    return 1;
}

int mirror_changes(const struct mirror_answer *a, uint64_t *ret_count)
{
    struct mirror_answer left = *a;
    struct protowire_field f, deleted;
    struct str m;
    uint64_t count = 0;
    int rc;
    while ((rc = next(&left, 3, &m)) > 0)
        while ((rc = protowire_next(&m, &f)) > 0) {
            count += f.number == 2; /* a put */
            while (f.number == 3 && f.wire == PROTOWIRE_BYTES && (rc = protowire_next(&f.bytes, &deleted)) > 0)
                count += deleted.number == 2 && deleted.wire == PROTOWIRE_VARINT ? deleted.value : 0;
            if (rc < 0)
                return rc;
        }
    if (rc == 0)
        *ret_count = count;
    return rc;
}
