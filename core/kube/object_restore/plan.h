/*
 * Which objects of a backup are restored into a running cluster, and in which order. Nothing in
 * this directory does I/O: its callers are cmd/cli/objects.c and, for the web console,
 * controlplane/api/machine/namespace_restore.c.
 *
 *   plan.h    selection and order
 *   run.h     the requests that carry a plan out
 *   object.h  the rules for one object
 *   volume.h  claims and their volumes
 *   types.h   resources and their versions
 *
 * The plan is offered every value of the backup. It keeps a few names for each candidate: the
 * objects of one namespace, its volumes, all CRDs, and the cluster-scoped objects that may be
 * named. The caller keeps their text.
 */
#ifndef RESTORE_PLAN_H
#define RESTORE_PLAN_H

#include "kube/object_restore/object.h"

enum {
    RESTORE_CANDIDATES_MAX = 100 * 1000,
    RESTORE_SELECTORS_MAX = 100,
};

struct restore_key {
    struct str group, plural, ns, name; /* group and ns may be empty */
};

/* False for values that are not API objects, and for Events, which are never restored. */
bool restore_key_parse(struct str key, struct str value, struct restore_key *ret_key);

struct restore_request {
    const char *ns;
    const char *const *selectors; /* RESOURCE or RESOURCE/NAME, ended by NULL; none: all of ns */
};

enum restore_state { RESTORE_PENDING, RESTORE_PRESENT, RESTORE_SKIPPED, RESTORE_FAILED };

struct restore_entry {
    struct restore_type *type;
    const char *ns, *name; /* ns: "" for a cluster-scoped object */
    struct restore_rule rule;
    uint32_t position;             /* in the backup */
    struct restore_entry **owners; /* those that are candidates, and a claim's StatefulSet */
    uint32_t owner_count;
    uint32_t depth; /* the longest chain of owners above it */
    const char **owner_uids;
    bool has_other_owner; /* one that is not a candidate */
    bool selected;
    bool requested; /* by the user, and not as a dependent or a prerequisite of what was */
    bool named;     /* as RESOURCE/NAME */
    /* A Secret or claim that failed, and that this object's controller would generate again. */
    const struct restore_entry *blocked_by;
    enum restore_state state;
    /* The caller's. */
    bool incomplete;
    uint64_t offset_bytes;
    uint32_t size_bytes;
};

struct restore_plan {
    struct restore_request request;
    struct arena arena;
    struct restore_types types;
    struct restore_entry **entries; /* the candidates; once finished, the selected ones in order */
    uint32_t count;
    struct map by_name, by_uid, by_claim_prefix;
};

/* The request's strings must outlive the plan, which needs restore_plan_done also after a failure.
 * -E_INVALID: the request is malformed. */
int restore_plan_init(struct restore_plan *p, const struct restore_request *request,
                      struct err *err) MUST_CHECK;
void restore_plan_done(struct restore_plan *p);

/* *ret_entry is NULL if the value is not a candidate. -E_CORRUPT, -E_LIMIT. */
int restore_plan_add(struct restore_plan *p, struct str key, struct str value,
                     struct restore_entry **ret_entry, struct err *err) MUST_CHECK;
/* Selects what was requested, its dependents, its CRDs and its namespace.
 * -E_NOT_FOUND: the backup lacks something that was requested. -E_INVALID: it is ambiguous. */
int restore_plan_finish(struct restore_plan *p, struct err *err) MUST_CHECK;

/* A candidate, or NULL. */
struct restore_entry *restore_plan_find(const struct restore_plan *p, const char *type,
                                        struct str name);
struct restore_entry *restore_plan_find_uid(const struct restore_plan *p, struct str uid);

/* Sets the state, and `blocked_by` of its owners. */
void restore_entry_fail(struct restore_entry *e);
/* What must be restored before e can be created, but has failed; or NULL. */
const struct restore_entry *restore_entry_obstacle(const struct restore_entry *e);

#endif
