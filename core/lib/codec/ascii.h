/* For a message from another process, which may have been cut within a character. */
#ifndef CODEC_ASCII_H
#define CODEC_ASCII_H

#include "lib/base/str.h"
#include "lib/base/str_buffer.h"

/* As str_copy, with '?' for each byte that is not printable ASCII. size is not 0. */
static inline void ascii_copy(char *dst, size_t size, struct str s)
{
    str_shorten(dst, size, s);
    for (char *p = dst; *p; p++)
        if (*p < ' ' || *p > '~')
            *p = '?';
}

#endif
