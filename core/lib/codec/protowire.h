/*
 * Protobuf's wire format (https://protobuf.dev/programming-guides/encoding): fields one by one,
 * without knowing any message. Groups are refused.
 */
#ifndef CODEC_PROTOWIRE_H
#define CODEC_PROTOWIRE_H

#include "lib/base/buf.h"

enum protowire { PROTOWIRE_VARINT = 0, PROTOWIRE_FIXED64 = 1, PROTOWIRE_BYTES = 2, PROTOWIRE_FIXED32 = 5 };

struct protowire_field {
    uint32_t number;
    enum protowire wire;
    uint64_t value;   /* of VARINT, FIXED32 and FIXED64 */
    struct str bytes; /* of BYTES: a view */
};

/* Takes the next field from the front of *rest. 1, 0 at the end, -E_SYNTAX. */
int protowire_next(struct str *rest, struct protowire_field *ret_field) MUST_CHECK;
/* Bare values, as packed lists hold them. false: malformed. */
bool protowire_take_varint(struct str *rest, uint64_t *ret);
bool protowire_take_fixed(struct str *rest, size_t n, uint64_t *ret);

enum { PROTOWIRE_VARINT_MAX = 10 };
/* Returns how many bytes it wrote. */
static inline size_t protowire_varint(uint64_t v, char ret[PROTOWIRE_VARINT_MAX])
{
    size_t n = 0;
    for (; v > 0x7f; v >>= 7)
        ret[n++] = (char)(v | 0x80);
    ret[n++] = (char)v;
    return n;
}

/* Writers leave out what is 0 or empty, as proto3 does; the _always ones do not. */
void protowire_put_varint(struct buf *out, uint64_t v); /* bare */
void protowire_put_u64(struct buf *out, uint32_t number, uint64_t v);
void protowire_put_i64(struct buf *out, uint32_t number, int64_t v);
void protowire_put_bool(struct buf *out, uint32_t number, bool v);
void protowire_put_bytes(struct buf *out, uint32_t number, struct str bytes);
void protowire_put_bytes_always(struct buf *out, uint32_t number, struct str bytes);
/* The head of a message within a message: `size` bytes follow. */
void protowire_put_head(struct buf *out, uint32_t number, size_t size);

static inline size_t protowire_varint_size(uint64_t v)
{
    size_t n = 1;
    for (; v > 0x7f; v >>= 7)
        n++;
    return n;
}
/* What the writers above add; numbers are below 16. */
static inline size_t protowire_u64_size(uint64_t v)
{
    return v ? 1 + protowire_varint_size(v) : 0;
}
static inline size_t protowire_bytes_size(size_t n)
{
    return n ? 1 + protowire_varint_size(n) + n : 0;
}

#endif
