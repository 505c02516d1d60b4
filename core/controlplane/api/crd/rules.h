/* x-kubernetes-validations: rules in the Common Expression Language, on nodes of a schema. */
#ifndef API_CRD_RULES_H
#define API_CRD_RULES_H

#include "controlplane/api/crd/node.h"
#include "kube/cel/cel.h"

/* The rules of one node, not yet compiled. NULL: it has none, or the arena has failed. */
struct crd_rules *crd_rules_new(struct arena *a, const struct json *schema);
/* Evaluates all rules of an object. old: what it was before, or NULL. unchanged: gets the errors of
 * values that are as they were, unless the rule uses oldSelf. */
void crd_rules_run(struct field_errors *e, struct field_errors *unchanged, const struct zone_files *zones,
                   const struct crd_node *n, const struct field *path, const struct json *value,
                   const struct json *old);

/* What expressions of a rule see: self and oldSelf. It must stay where it is while they compile. */
struct crd_rule_env {
    struct cel_variable variables[2];
    struct cel_type optional;
    struct cel_env env;
};
void crd_rule_env_make(struct crd_rule_env *x, const struct cel_type *type, bool optional);

/* ---- rules_check.c: when a definition is written ---- */

#define CRD_UNBOUNDED UINT64_MAX /* a node that may occur as often as a request has room for it */

/* What the rules of one schema may cost together, and the dearest of them. */
struct crd_costs {
    uint64_t total;
    struct {
        const char *path;
        uint64_t cost;
    } most[4];
};

/* Are the rules of a node well-formed? Their expressions are another question: */
void crd_rules_check(struct field_errors *e, const struct field *path, const struct json *schema);
/* Do they compile, and within what they may cost when the node occurs `times` times? Only of a
 * schema in which nothing else is wrong. loose: the part above it whose elements cannot be told from
 * their old values, or NULL. */
void crd_rules_check_expressions(struct field_errors *e, const struct field *path,
                                 const struct json *schema, bool resource, uint64_t times,
                                 const struct field *loose, struct crd_costs *costs);
/* Are they together within what one schema may cost? */
void crd_rules_check_total(struct field_errors *e, const struct field *path,
                           const struct crd_costs *costs);

#endif
