/* An API for counting work: it echoes creates, updates and deletes into watches, lists nothing and
 * checks nothing. An object's uid is its name, and the one namespace is "ns". */
#ifndef TESTS_UNIT_CLIENT_ECHO_H
#define TESTS_UNIT_CLIENT_ECHO_H

#include "kube/client/cache.h"
#include "script.h"
#include "tests/lib/steps.h"

extern struct echo {
    struct script s;
    struct cache_set *caches;
    struct list asked, watches;
    long revision;
    size_t deletes, lists;
    char deleted[512];   /* the last name */
    const char *awaited; /* requests are counted in `seen` whose "METHOD PATH BODY" has this text */
    size_t seen;
} echo;

void echo_begin(void);
void echo_end(void);
/* An event of a watch; with ' for ". */
void echo_change(const char *resource, const char *type, const char *format, ...) PRINTF_LIKE(3, 4);
/* Until nobody has done anything for some turns, which take a millisecond each. */
void echo_settle(int64_t after_ms);

struct echo_case {
    const char *what;
    void (*change)(int n);
    const char *awaited;       /* of a request that each change must lead to; or NULL */
    void (*prepare)(int size); /* or NULL */
};
/* The work for the changes 2 to 5; the first two may set up what is kept. */
struct steps echo_cost(const struct echo_case *c, int size, int64_t wait_ms);

#endif
