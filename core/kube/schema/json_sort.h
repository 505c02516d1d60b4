/* Sorts object members, so that JSON can be compared as text. */
#ifndef SCHEMA_JSON_SORT_H
#define SCHEMA_JSON_SORT_H

#include "lib/codec/json.h"

/* Puts the members of every object in j in the order of their keys' bytes, as Go writes a map.
 * Arrays keep their order. Takes no memory; accepts NULL. */
void json_sort(struct json *j);

#endif
