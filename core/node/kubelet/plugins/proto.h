/*
 * Small protobuf messages, read and written by field number. A message ends where it is malformed,
 * and a field of another wire type than expected is absent.
 */
#ifndef NODE_PLUGINS_PROTO_H
#define NODE_PLUGINS_PROTO_H

#include "lib/codec/json.h"
#include "lib/codec/protowire.h"

bool proto_well_formed(struct str message); /* messages within it are not looked into */
/* Takes the next string or message of that number off *rest. */
bool proto_next(struct str *rest, uint32_t number, struct str *ret_bytes);
bool proto_has(struct str message, uint32_t number);         /* a string or message */
struct str proto_bytes(struct str message, uint32_t number); /* empty when absent */
uint64_t proto_u64(struct str message, uint32_t number);     /* 0 when absent */
struct json *proto_strings(struct arena *a, struct str message, uint32_t number); /* an array */

void proto_put_text(struct buf *out, uint32_t number, const char *text); /* accepts NULL */
void proto_put_strings(struct buf *out, uint32_t number, const struct json *array);
void proto_put_map(struct buf *out, uint32_t number, const struct json *object);
/* What was written since buf_len(out) was `from` becomes a message in that field. */
void proto_wrap(struct buf *out, uint32_t number, size_t from);

#endif
