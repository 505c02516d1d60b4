/* Buffers that hold private keys. */
#ifndef KEYS_SECRET_BUF_H
#define KEYS_SECRET_BUF_H

#include "lib/base/buf.h"

static inline void buf_done_secret(struct buf *b)
{
    if (b->data)
        mem_wipe(b->data, b->cap);
    buf_done(b);
}

#define CLEANUP_SECRET_BUF __attribute__((cleanup(buf_done_secret)))

#endif
