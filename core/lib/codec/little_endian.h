/* Unsigned little-endian integers of 1 to 8 bytes at any alignment, as on-disk formats have them.
 */
#ifndef CODEC_LITTLE_ENDIAN_H
#define CODEC_LITTLE_ENDIAN_H

#include <stdint.h>

static inline uint64_t le_get(const uint8_t *p, int bytes)
{
    uint64_t value = 0;
    for (int i = bytes - 1; i >= 0; i--)
        value = value << 8 | p[i];
    return value;
}

static inline void le_put(uint8_t *p, int bytes, uint64_t value)
{
    for (int i = 0; i < bytes; i++)
        p[i] = (uint8_t)(value >> (8 * i));
}

#endif
