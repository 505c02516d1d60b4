/*
 * A list while a strategic merge patch is applied to it. Elements are found by hash of their
 * identity: the value of the merge key, or the element itself in a list of plain values. Several
 * elements may have one identity, and an element may have none.
 */
#ifndef SCHEMA_MERGED_LIST_H
#define SCHEMA_MERGED_LIST_H

#include "lib/codec/json.h"

struct merged_list { /* private; its memory is the arena's. Index 0 stands for none. */
    struct arena *arena;
    struct json *list;
    const char *key;
    struct merged_element *elements;
    struct merged_group *groups; /* one for each identity */
    uint32_t *slots, *order;     /* of groups */
    uint32_t element_count, group_count, slot_mask, order_count;
};

/* key: "" for plain values. room: at least the calls of _append and _name that will follow. The
 * list must not be used until merged_list_finish. -E_NOMEM. */
int merged_list_init(struct merged_list *l, struct arena *a, struct json *list, const char *key,
                     size_t room) MUST_CHECK;
/* The first element with the identity of `like`, or NULL. */
struct json *merged_list_find(struct merged_list *l, const struct json *like);
void merged_list_remove(struct merged_list *l, const struct json *like); /* all of them */
void merged_list_append(struct merged_list *l, struct json *element);
/* Gives the next place in the final order to the elements with this identity, if they have none. */
void merged_list_name(struct merged_list *l, const struct json *like);
/* What becomes of elements with the same identity. */
enum merged_repeats { MERGED_IN_PLACE, MERGED_ADJACENT, MERGED_FIRST_ONLY };
/* Writes the list: the named elements in that order, and each other one before the first named
 * element that stood behind it originally. */
void merged_list_finish(struct merged_list *l, enum merged_repeats repeats);

#endif
