/* The entries while they are worked on. */
#ifndef SCHEMA_APPLY_MANAGED_INT_H
#define SCHEMA_APPLY_MANAGED_INT_H

#include "kube/schema/apply/managed.h"

#define MANAGED_FIELDS "managedFields"

enum { MANAGED_UPDATERS_MAX = 10 }; /* more are put together */

struct managed_entry {
    struct str manager, version, subresource, time;
    bool applied;
    struct fieldset places;
    struct json *kept; /* as it stands in the object, while it is unchanged */
    struct json *fields; /* not NULL: its places as they are written, which `places` then are not */
};

struct managed {
    struct arena *arena;
    struct managed_entry *entries;
    uint32_t count, room;
};

/* -E_SYNTAX: not a list of entries; -E_NOMEM. */
int managed_read(struct arena *a, const struct json *list, struct managed *ret,
                 struct err *err) MUST_CHECK;
/* The same, but no entry has places. */
int managed_read_names(struct arena *a, const struct json *list, struct managed *ret) MUST_CHECK;
/* Drops empty entries, sorts, and puts the list into the object's metadata (none: takes it out). */
int managed_write(struct managed *m, struct json *object) MUST_CHECK;
struct managed_entry *managed_find(struct managed *m, struct str manager, bool applied,
                                   struct str version, struct str subresource);
struct managed_entry *managed_add(struct managed *m, struct str manager, bool applied,
                                  struct str version, struct str subresource);
/* Brings each set in line with the type of its version. */
int managed_reconcile(struct managed *m, const struct managed_context *c) MUST_CHECK;
/* Puts the oldest of too many updates together. */
int managed_cap(struct managed *m) MUST_CHECK;
void managed_set_places(struct managed_entry *e, const struct fieldset *places);

/* The union of many sets, joined in pairs as in a merge sort. All-zero: empty. */
struct managed_union {
    uint32_t count;
    struct fieldset parts[32]; /* for each bit of count, the union of so many */
};
int managed_union_add(struct arena *a, struct managed_union *u, struct fieldset s) MUST_CHECK;
int managed_union_get(struct arena *a, const struct managed_union *u, struct fieldset *ret) MUST_CHECK;

/* What changed, in each version that a manager speaks. */
struct managed_changes {
    const struct managed_context *c;
    const struct json *old, *now; /* old NULL: the type's empty object */
    bool skips_new_nulls;         /* see apply_compare_applied */
    struct managed_change {
        struct str version;
        struct apply_difference d;
        struct fieldset set; /* modified and added */
        struct managed_change *next;
    } * first;
};
int managed_changes_at(struct managed_changes *x, struct str version,
                       const struct managed_change **ret) MUST_CHECK;
/* Fields that no manager owns: names, what the server sets. */
int managed_strip(struct arena *a, const struct fieldset *s, struct fieldset *ret) MUST_CHECK;
/* Whether an entry has c->replicas. The Scale is tracked only then. */
bool managed_owns_replicas(const struct managed_context *c, const struct managed *m);
/* An update of entries that are read already. */
int managed_track(const struct managed_context *c, struct managed *m, struct managed_changes *x,
                  struct str manager) MUST_CHECK;
/* The same through a Scale, which concerns only the replicas. old may be NULL. */
int managed_track_scale(const struct managed_context *c, struct managed *m, const struct json *old,
                        const struct json *now, struct str manager) MUST_CHECK;

#endif
