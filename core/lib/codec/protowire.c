/* See protowire.h. */
#include "lib/codec/protowire.h"

bool protowire_take_varint(struct str *rest, uint64_t *ret)
{
    uint64_t v = 0;
    for (unsigned shift = 0; shift < 64 && rest->n; shift += 7) {
        uint8_t byte = (uint8_t)rest->p[0];
        *rest = str_make(rest->p + 1, rest->n - 1);
        v |= (uint64_t)(byte & 0x7f) << shift;
        if (!(byte & 0x80)) {
            *ret = v;
            return true;
        }
    }
    return false;
}

bool protowire_take_fixed(struct str *rest, size_t n, uint64_t *ret)
{
    uint64_t v = 0;
    if (rest->n < n)
        return false;
    for (size_t i = n; i-- > 0;)
        v = v << 8 | (uint8_t)rest->p[i];
    *rest = str_make(rest->p + n, rest->n - n);
    *ret = v;
    return true;
}

static bool take_bytes(struct str *rest, struct str *ret)
{
    uint64_t n;
    if (!protowire_take_varint(rest, &n) || n > rest->n)
        return false;
    *ret = str_make(rest->p, (size_t)n);
    *rest = str_make(rest->p + n, rest->n - (size_t)n);
    return true;
}

int protowire_next(struct str *rest, struct protowire_field *ret_field)
{
    struct str left = *rest;
    struct protowire_field f = {0};
    uint64_t tag;
    bool ok = false;
    if (left.n == 0)
        return 0;
    if (!protowire_take_varint(&left, &tag) || tag >> 3 == 0 || tag >> 3 > 0x1fffffff)
        return -E_SYNTAX;
    f.number = (uint32_t)(tag >> 3);
    f.wire = (enum protowire)(tag & 7);
    switch (f.wire) {
    case PROTOWIRE_VARINT:
        ok = protowire_take_varint(&left, &f.value);
        break;
    case PROTOWIRE_FIXED64:
        ok = protowire_take_fixed(&left, 8, &f.value);
        break;
    case PROTOWIRE_BYTES:
        ok = take_bytes(&left, &f.bytes);
        break;
    case PROTOWIRE_FIXED32:
        ok = protowire_take_fixed(&left, 4, &f.value);
        break;
    }
    if (!ok)
        return -E_SYNTAX;
    *rest = left;
    *ret_field = f;
    return 1;
}

void protowire_put_varint(struct buf *out, uint64_t v)
{
    char text[PROTOWIRE_VARINT_MAX];
    buf_append(out, text, protowire_varint(v, text));
}

void protowire_put_u64(struct buf *out, uint32_t number, uint64_t v)
{
    if (!v)
        return;
    protowire_put_varint(out, (uint64_t)number << 3 | PROTOWIRE_VARINT);
    protowire_put_varint(out, v);
}

void protowire_put_i64(struct buf *out, uint32_t number, int64_t v)
{
    protowire_put_u64(out, number, (uint64_t)v);
}

void protowire_put_bool(struct buf *out, uint32_t number, bool v)
{
    protowire_put_u64(out, number, v);
}

void protowire_put_head(struct buf *out, uint32_t number, size_t size)
{
    protowire_put_varint(out, (uint64_t)number << 3 | PROTOWIRE_BYTES);
    protowire_put_varint(out, size);
}

void protowire_put_bytes_always(struct buf *out, uint32_t number, struct str bytes)
{
    protowire_put_head(out, number, bytes.n);
    buf_append_str(out, bytes);
}

void protowire_put_bytes(struct buf *out, uint32_t number, struct str bytes)
{
    if (bytes.n)
        protowire_put_bytes_always(out, number, bytes);
}
