/* Things of one's own filed by label, as labels.h finds the objects of a cache. An empty namespace
 * is one like any other. All zero is empty, and it holds no memory once all is taken off. */
#ifndef CLIENT_SHELVES_H
#define CLIENT_SHELVES_H

#include "base/map.h"
#include "client/labels.h"

struct shelves {
    struct map by_name;
};
struct shelved;                                 /* the places of one item; NULL at first */
typedef void shelves_fn(void *ctx, void *item); /* must not change these shelves */

/* Those that add may fail half-way with -E_NOMEM; shelves_take undoes that too. */
int shelves_put(struct shelves *s, const char *name, void *item,
                struct shelved **places) MUST_CHECK;
void shelves_take(struct shelves *s, struct shelved **places);
size_t shelves_count(const struct shelves *s, const char *name);
void shelves_each(const struct shelves *s, const char *name, shelves_fn *fn, void *ctx);

/* The selector's term of In with the fewest items under its labels, and their number; or NULL. */
const struct selector_term *shelves_rarest(const struct shelves *s, const char *ns,
                                           const struct selector *selector, size_t *ret_count);
/* Files what selects under one label that it demands. */
int shelves_put_selector(struct shelves *s, const char *ns, const struct selector *selector,
                         void *item, struct shelved **places) MUST_CHECK;
/* Of those, once each: all that select these labels, and perhaps others. */
void shelves_suitors(const struct shelves *s, const char *ns, const struct json *labels,
                     shelves_fn *fn, void *ctx);

#endif
