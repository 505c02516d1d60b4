/*
 * A structural schema made ready for use: its properties sorted, its patterns compiled. It points into
 * the schema's tree. The rules of a node are compiled into the same arena when they first run.
 */
#ifndef API_CRD_NODE_H
#define API_CRD_NODE_H

#include "controlplane/api/field.h"
#include "kube/cel/regex/regex.h"
#include "kube/schema/schema.h"

enum crd_type {
    CRD_ANY, /* says nothing */
    CRD_OBJECT,
    CRD_ARRAY,
    CRD_STRING,
    CRD_INTEGER,
    CRD_NUMBER,
    CRD_BOOLEAN,
    CRD_INT_OR_STRING,
};

struct crd_rules;

struct crd_property {
    struct str name;
    struct crd_node *node;
};

struct crd_node {
    const struct json *schema;
    enum crd_type type;
    bool nullable, preserve, embedded, root;
    bool has_defaults, has_embedded; /* here or below */
    bool has_rules, has_keyed_lists; /* here or below; a set is a keyed list too */
    bool only_type; /* the schema says nothing else */
    bool is_set;
    bool closed; /* additionalProperties: false */
    struct crd_property *properties; /* by name */
    size_t property_count;
    struct crd_property *presets; /* the properties that have a default, by name */
    size_t preset_count;
    struct crd_node *additional, *items, *not;
    struct crd_node **all, **any, **one;
    size_t all_count, any_count, one_count;
    const struct json *preset; /* default */
    const struct list_index *allowed; /* enum, or NULL */
    struct regex *pattern;
    const struct crd_format *format; /* of strings, or NULL */
    const struct json *list_keys; /* of a list that is a map, else NULL */
    struct crd_rules *rules;      /* or NULL */
};

/* root: it is the whole schema of a version. -E_NOMEM. */
int crd_node_new(struct arena *a, const struct json *schema, bool root,
                 const struct crd_node **ret) MUST_CHECK;
const struct crd_node *crd_node_property(const struct crd_node *n, struct str name);

/* ---- prune.c; both change object, and set the arena's failed when out of memory ---- */
/* Fields that the schema does not have are dropped, and named in problems (may be NULL) as
 * `unknown field "spec.x"`. */
void crd_prune(struct arena *a, const struct crd_node *n, struct json *object,
               struct schema_problems *problems);
/* Defaults where nothing is, or a null that may not be; without a default such a null goes. */
void crd_default(struct arena *a, const struct crd_node *n, struct json *object);
void crd_fill_defaults(struct arena *a, const struct crd_node *n, struct json *object); /* only the former */
void crd_drop_nulls(const struct crd_node *n, struct json *object); /* only the latter */

/* ---- value.c: object against the schema, metadata but for its name aside ---- */
/* old: what it was before, or NULL. */
void crd_validate(struct field_errors *e, const struct crd_node *n, const struct field *path,
                  const struct json *value, const struct json *old);
/* Whether value equals old, which may be NULL, apart from the order of map lists. */
bool crd_unchanged(const struct crd_node *n, const struct json *value, const struct json *old);
/* Those of another collection too. */
void crd_errors_add(struct field_errors *e, const struct field_errors *from);

#endif
