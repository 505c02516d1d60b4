/*
 * JSON in which a value can appear many times and is kept once.
 *
 * In memory, an alias is a node with the string or the members of another. Neither may be changed
 * afterwards, though either can be replaced in its parent.
 *
 * The packed form, for storing, is an array whose last element is the document. Anywhere in an
 * element, {"$": N} stands for the earlier element N. The document must have no such object itself.
 *
 * As in json.h, NULL is accepted for any node, and the arena tells of allocation failures.
 */
#ifndef CODEC_JSON_SHARED_H
#define CODEC_JSON_SHARED_H

#include "lib/codec/json.h"

struct json *json_alias(struct arena *a, const struct json *value);
/* text: terminated, and lives as long as the node. */
struct json *json_alias_str(struct arena *a, struct str text);
/* A new object, whose members are aliases. */
struct json *json_alias_members(struct arena *a, const struct json *object);

/* Equal values are stored once, and what aliases share is read once. *ret_min_bytes: a lower bound
 * on the text of the document itself, which leaves out mainly escapes. */
struct json *json_pack(struct arena *a, const struct json *document, uint32_t *ret_min_bytes);
/* Turns references into aliases, in place, and returns the document. NULL: one is invalid, or out
 * of memory. The document may be exponentially larger than `packed`, so do not walk all of it. */
struct json *json_unpack(struct arena *a, struct json *packed);

#endif
