/* What offline.c (files) and offline_cache.c (tracked caches) share. */
#ifndef CLIENT_OFFLINE_INT_H
#define CLIENT_OFFLINE_INT_H

#include "kube/client/offline.h"

/* A file's name is its group, then a hash of its key. A group is a kind, then a hash. */
enum offline_kind { OFFLINE_CACHE = 'c', OFFLINE_OWNER = 'o' };
enum { OFFLINE_HASH_BYTES = 16, OFFLINE_GROUP_LENGTH = 1 + 2 * OFFLINE_HASH_BYTES };

struct offline_name {
    char text[OFFLINE_GROUP_LENGTH + 2 * OFFLINE_HASH_BYTES + 1];
};

struct offline {
    struct offline_options options;
    int64_t restore_at_ms;
    unsigned restored; /* tracked caches that still have restored content */
};

struct offline_name offline_name(enum offline_kind kind, struct str group, struct str key);
/* Does not write if the file has that content. */
int offline_write(struct offline *o, const char *name, struct str content,
                  struct err *err) MUST_CHECK;
void offline_warn(struct offline *o, const char *reason, const char *format, ...) PRINTF_LIKE(3, 4);
void offline_buf_done(struct buf *b); /* wipes it */

#define CLEANUP_OFFLINE_BUF __attribute__((cleanup(offline_buf_done)))

#endif
