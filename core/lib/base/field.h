/*
 * Length-checked fields: u8 tag, u32 length (little endian), bytes. Messages between our processes
 * and launch plans are sequences of them. Tags may repeat. Reading allocates nothing and is safe on
 * any bytes.
 */
#ifndef BASE_FIELD_H
#define BASE_FIELD_H

#include "lib/base/buf.h"

enum { FIELD_HEAD = 5 };

_Static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "numbers are copied as they are");

static inline void put_le(unsigned char *p, uint64_t v, int bytes)
{
    memcpy(p, &v, (size_t)bytes);
}

static inline uint64_t get_le(const void *at, int bytes)
{
    uint64_t v = 0;
    memcpy(&v, at, (size_t)bytes);
    return v;
}

void field_put(struct buf *out, uint8_t tag, struct str bytes);
void field_put_cstr(struct buf *out, uint8_t tag, const char *s); /* NULL is "" */
void field_put_u64(struct buf *out, uint8_t tag, uint64_t v);

/* Walks; *at starts at 0. 1: a field, 0: the end, -E_SYNTAX. */
int field_next(struct str fields, size_t *at, uint8_t *ret_tag, struct str *ret_bytes);
/* Whether the bytes are whole fields and nothing else. */
bool field_all_whole(struct str fields);
/* The first with that tag. */
bool field_get(struct str fields, uint8_t tag, struct str *ret_bytes);
uint64_t field_get_u64(struct str fields, uint8_t tag, uint64_t otherwise);
uint64_t field_u64(struct str bytes); /* 0 when it is not 8 bytes */

#endif
