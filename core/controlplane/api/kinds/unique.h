/* What is there twice, in lists of any length that clients send. Running out of memory marks the
 * arena as failed, which fails the request. */
#ifndef API_KINDS_UNIQUE_H
#define API_KINDS_UNIQUE_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct unique { /* all-zero: nothing seen */
    struct map map;
};

void unique_done(struct unique *u);
#define CLEANUP_UNIQUE __attribute__((cleanup(unique_done)))

/* false: it was added before. */
bool unique_add(struct arena *a, struct unique *u, struct str key);
/* One key for the strings in these members, which end with NULL. */
struct str unique_key(struct arena *a, const struct json *object, const char *const *members);
bool unique_has(const struct unique *u, struct str key);
/* The strings of a list. */
struct unique unique_of(struct arena *a, const struct json *list);

#endif
