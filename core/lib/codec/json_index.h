/*
 * Member access in constant time, for code that looks up or changes many members of one object.
 * The functions of json.h walk the members, which is quadratic in a loop over a large map.
 *
 * The hash table is built only once an object is large and has been searched a few times; without
 * memory for it, the members are walked. While an index lives, the object's members may be added
 * and removed only through it.
 */
#ifndef CODEC_JSON_INDEX_H
#define CODEC_JSON_INDEX_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct json_index {
    struct json *object;  /* NULL: it has no members and takes none */
    struct map preceding; /* key -> the member before it, or the object for the first */
    uint32_t walks;
};

/* object: may be NULL or of another type. It is changed only by json_index_set and _remove. */
struct json_index json_index_of(const struct json *object);
void json_index_done(struct json_index *x);
#define CLEANUP_JSON_INDEX __attribute__((cleanup(json_index_done)))

/* As json_get_str, json_set_key and json_remove_key. */
struct json *json_index_get(struct json_index *x, struct str key);
struct json *json_index_set(struct json_index *x, struct arena *a, struct str key,
                            struct json *value);
void json_index_remove(struct json_index *x, struct str key);

/* These copy the members of `from` into `object`: those that it lacks, or all. */
void json_add_missing(struct arena *a, struct json *object, const struct json *from);
void json_set_members(struct arena *a, struct json *object, const struct json *from);
/* Whether each member of `wanted` has the same text in `object`, where an absent one has "". */
bool json_has_strings(const struct json *object, const struct json *wanted);

/* Adds a member, whose key is set, without looking for another with that key. */
void json_append_member(struct json *object, struct json *member);

#endif
