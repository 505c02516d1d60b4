/*
 * What pulling needs from its process. The role `pull` does one thing at a time and then exits, so
 * its code blocks: each call runs the loop until it has its result.
 */
#ifndef PULL_IO_H
#define PULL_IO_H

#include "lib/net/http/url_client.h"

enum {
    /* For the head of a layer's response: a cache may have to fetch all of it first. */
    PULL_PATIENCE_MS = 5 * 60 * 1000,
    PULL_PAUSE_MS = 500, /* before a request to a busy registry is repeated; doubles */
};

struct pull_io {
    struct loop *loop;
    struct url_client *urls;
    int64_t stall_ms, patience_ms, pause_ms; /* 0: URL_STALL_MS and the constants above */
};

#endif
