/* See field.h. */
#include "lib/base/field.h"

void field_put(struct buf *out, uint8_t tag, struct str bytes)
{
    unsigned char head[FIELD_HEAD] = {tag};
    put_le(head + 1, bytes.n, 4);
    buf_append(out, head, sizeof head);
    buf_append_str(out, bytes);
}

void field_put_cstr(struct buf *out, uint8_t tag, const char *s)
{
    field_put(out, tag, str_of(s));
}

void field_put_u64(struct buf *out, uint8_t tag, uint64_t v)
{
    unsigned char p[8];
    put_le(p, v, 8);
    field_put(out, tag, str_make(p, sizeof p));
}

int field_next(struct str fields, size_t *at, uint8_t *ret_tag, struct str *ret_bytes)
{
    if (*at == fields.n)
        return 0;
    if (fields.n - *at < FIELD_HEAD)
        return -E_SYNTAX;
    size_t n = get_le(fields.p + *at + 1, 4);
    if (n > fields.n - *at - FIELD_HEAD)
        return -E_SYNTAX;
    *ret_tag = (uint8_t)fields.p[*at];
    *ret_bytes = str_make(fields.p + *at + FIELD_HEAD, n);
    *at += FIELD_HEAD + n;
    return 1;
}

bool field_all_whole(struct str fields)
{
    size_t at = 0;
    uint8_t tag;
    struct str bytes;
    while (field_next(fields, &at, &tag, &bytes) > 0)
        continue;
    return at == fields.n;
}

bool field_get(struct str fields, uint8_t tag, struct str *ret_bytes)
{
    size_t at = 0;
    uint8_t have;
    struct str bytes;
    while (field_next(fields, &at, &have, &bytes) > 0)
        if (have == tag) {
            *ret_bytes = bytes;
            return true;
        }
    return false;
}

uint64_t field_u64(struct str bytes)
{
    return bytes.n == 8 ? get_le(bytes.p, 8) : 0;
}

uint64_t field_get_u64(struct str fields, uint8_t tag, uint64_t otherwise)
{
    struct str bytes;
    return field_get(fields, tag, &bytes) && bytes.n == 8 ? field_u64(bytes) : otherwise;
}
