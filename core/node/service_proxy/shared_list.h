/*
 * A list of backends or source ranges that the rules of one owner share (lib/port/rules.h). A
 * changed list is a new one, which succeeds the old one so that the kernel gets only the
 * difference.
 */
#ifndef PROXY_SHARED_LIST_H
#define PROXY_SHARED_LIST_H

#include "lib/base/arena.h"
#include "lib/base/map.h"
#include "lib/port/rules.h"

/* The kernel stores each in another way. */
enum shared_list_form { FORM_BACKENDS, FORM_AFFINITY, FORM_IPVS, FORM_SOURCES };

struct shared_list {
    enum shared_list_form form;
    uint32_t id;                /* 0 until it is first given to the kernel */
    uint32_t refs;              /* all of them, including the next two */
    uint32_t candidates, given; /* the rules that want it, and those in the kernel */
    bool succeeded, same_items; /* another list has taken its ID, and is equal to it */
    const void *copy;           /* of the items, for the table that removes it */
    size_t count, bytes;
    char items[];
};

/* A reference to a copy of one of the rule's lists, which must not be empty. copies: those made so
 * far, by the address of the original; it holds no references. NULL: out of memory. */
struct shared_list *shared_list_of(struct map *copies, const struct rules_service *s,
                                   enum rules_list which);
void shared_list_unref(struct shared_list *l);
/* Gives l the ID of `old`. Backends that both have move to their places in `old`. */
void shared_list_succeed(struct shared_list *l, struct shared_list *old, struct arena *scratch);

#endif
