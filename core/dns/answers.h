/* Whole answers by message_key, within 2 MiB: what was used longest ago goes first. */
#ifndef DNS_ANSWERS_H
#define DNS_ANSWERS_H

#include "base/list.h"
#include "base/map.h"

struct answers {
    struct map by_key;
    struct list by_use;
    size_t bytes;
};

struct answer {
    struct list link;
    struct str key, message;
    int64_t until_ms, refresh_ms; /* the caller's */
    char bytes[];
};

void answers_init(struct answers *all);
void answers_clear(struct answers *all); /* frees everything; they may be used on */
/* Both are valid until the next put or clear. NULL: there is none, or no memory for it. */
struct answer *answers_get(struct answers *all, struct str key);
struct answer *answers_put(struct answers *all, struct str key, struct str message);

#endif
