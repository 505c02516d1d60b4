/* Looks up a condition of an API object by its type. The first of that type counts. Objects and
 * lists may be NULL or malformed. */
#ifndef CODEC_CONDITION_H
#define CODEC_CONDITION_H

#include "lib/codec/json.h"

/* In the object's status.conditions. NULL if there is none. */
struct json *condition_find(const struct json *object, const char *type);
/* False if the condition is "False", "Unknown" or missing. */
bool condition_is_true(const struct json *object, const char *type);
/* False if the condition is "True", "Unknown" or missing. */
bool condition_is_false(const struct json *object, const char *type);

/* The same in a list of conditions. */
struct json *condition_list_find(const struct json *list, const char *type);
bool condition_list_is_true(const struct json *list, const char *type);

#endif
