/*
 * The keys as they were at some point: the present state, with what was changed since taken back
 * out of the store's history. Nothing is copied: a view is good within one turn of the loop.
 */
#ifndef ETCD_API_VIEW_H
#define ETCD_API_VIEW_H

#include "controlplane/etcd_api/space.h"

struct view_undo {
    struct str key;
    struct store_value *value; /* as it was; NULL: it did not exist */
    uint64_t order;
};

struct view {
    struct store *store;
    struct store_snapshot *snap;
    struct view_undo *undos; /* by key, each once */
    size_t undo_count, undo_capacity;
    uint64_t seen, skip; /* events told, and how many of them are left as they are */
    bool failed;
};

/* As of revision (of what is in `range`), but with the first `events` changes that came after it.
 * -E_EXPIRED, -E_BAD_REQUEST as store_changes; -E_NOMEM. */
int view_open(struct store *s, int64_t revision, uint64_t events, struct view *ret_view) MUST_CHECK;
void view_close(struct view *v);

/* The values in the range, in order, until fn returns false. */
void view_range(const struct view *v, const struct space_range *r,
                bool (*fn)(void *ctx, struct store_value *value), void *ctx);
struct store_value *view_get(const struct view *v, struct str stored_key); /* borrowed, or NULL */
uint64_t view_count(const struct view *v, const struct space_range *r);

#endif
