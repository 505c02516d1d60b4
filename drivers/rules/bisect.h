/*
 * Finds the elements of a table (services, policies) that make the kernel reject its transaction,
 * by bisection with dry runs, and commits the table without them.
 */
#ifndef DRIVERS_RULES_BISECT_H
#define DRIVERS_RULES_BISECT_H

#include "lib/port/runtime.h"

struct rejections { /* where they are reported */
    runtime_rejected_fn *report;
    void *ctx;
};

struct bisect_element {
    size_t index; /* as reported */
    /* Elements of one shape need the same kernel features. Once many elements have been rejected, a
     * failing run of one shape is rejected as a whole, which bounds the number of dry runs. */
    uint64_t shape;
    bool included;
    const char *reason; /* bisect's own */
};

struct bisect {
    struct bisect_element *elements; /* get reordered */
    size_t count;
    /* Sends the table with the elements that are `included`. */
    int (*send)(const struct bisect *b, bool commit, struct err *err);
    void *ctx;
};

/* On success `included` tells what was committed, and the others have been reported. On failure the
 * kernel is unchanged and nothing is reported: it takes not even the table without elements. */
int bisect_commit(struct bisect *b, const struct rejections *to, struct err *err) MUST_CHECK;

#endif
