/* Pod templates as controllers compare and name them. */
#ifndef CTL_WORKLOADS_TEMPLATE_H
#define CTL_WORKLOADS_TEMPLATE_H

#include "lib/codec/json.h"

/* A copy in one form, whichever version stored it, without the label that tells the ReplicaSets of a
 * Deployment apart. */
struct json *template_plain(struct arena *a, const struct json *template);
/* A name part made from the template; another one for each count of collisions. NULL: out of memory. */
char *template_hash(struct arena *a, const struct json *template, int64_t collisions);
/* "OWNER-HASH", a valid name even if the owner's is cut to owner_max. NULL: out of memory. */
char *template_name(struct arena *a, const char *owner, size_t owner_max, const char *hash);

#endif
