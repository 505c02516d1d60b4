/* Reads and writes integers in network byte order, at any alignment. */
#ifndef WIRE_OCTETS_H
#define WIRE_OCTETS_H

#include "lib/base/buf.h"

static inline uint16_t octets_get16(const void *at)
{
    const uint8_t *p = at;
    return (uint16_t)(p[0] << 8 | p[1]);
}

static inline uint32_t octets_get32(const void *at)
{
    return (uint32_t)octets_get16(at) << 16 | octets_get16((const char *)at + 2);
}

static inline void octets_set16(void *at, unsigned v)
{
    uint8_t *p = at;
    p[0] = (uint8_t)(v >> 8);
    p[1] = (uint8_t)v;
}

static inline void octets_set32(void *at, uint32_t v)
{
    octets_set16(at, v >> 16);
    octets_set16((char *)at + 2, v);
}

static inline void octets_put16(struct buf *b, unsigned v)
{
    uint8_t p[2];
    octets_set16(p, v);
    buf_append(b, p, sizeof p);
}

static inline void octets_put32(struct buf *b, uint32_t v)
{
    octets_put16(b, v >> 16);
    octets_put16(b, v);
}

#endif
