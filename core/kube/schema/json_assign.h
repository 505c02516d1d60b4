/* Takes the result of a change from a temporary copy back into a long-lived tree. */
#ifndef SCHEMA_JSON_ASSIGN_H
#define SCHEMA_JSON_ASSIGN_H

#include "lib/codec/json.h"

/* Makes `to` equal to `from` in place, and allocates only for what differs. The two must share
 * no nodes. If the arena fails, `to` is incomplete. */
void json_assign(struct arena *a, struct json *to, const struct json *from);

#endif
