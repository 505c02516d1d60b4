/*
 * Finds the elements of an array by a string that each has, such as its name, in constant time.
 * As in json_index.h, the hash table is built only for a long array that is searched repeatedly,
 * and without memory the elements are walked. The array must not change while an index lives.
 */
#ifndef CODEC_JSON_LIST_INDEX_H
#define CODEC_JSON_LIST_INDEX_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

struct json_list_index {
    const struct json *list;
    const char *path;
    struct map elements;
    uint32_t walks;
};

/* list: may be NULL. path: of the string in an element, as for json_path. */
struct json_list_index json_list_index_of(const struct json *list, const char *path);
void json_list_index_done(struct json_list_index *x);
#define CLEANUP_JSON_LIST_INDEX __attribute__((cleanup(json_list_index_done)))

/* The first element with this value, or NULL. */
struct json *json_list_index_get(struct json_list_index *x, struct str value);

#endif
