/*
 * The resources that a backup can hold: the built-in ones, and those that its CRDs define. A stored
 * object has no kind and usually no version (controlplane/api/object.h), so they come from here.
 */
#ifndef RESTORE_TYPES_H
#define RESTORE_TYPES_H

#include "lib/base/map.h"
#include "lib/codec/json.h"

#define RESTORE_CRDS       "customresourcedefinitions.apiextensions.k8s.io"
#define RESTORE_CLAIMS     "persistentvolumeclaims"
#define RESTORE_VOLUMES    "persistentvolumes"
#define RESTORE_NAMESPACES "namespaces"

struct restore_type {
    const char *name;           /* "secrets", "deployments.apps"; also the name of its CRD */
    const char *group, *plural; /* the core group is "" */
    const char *kind;           /* NULL: neither built in nor defined by a CRD so far */
    bool namespaced, custom;
    bool converts;         /* its versions differ in more than their names */
    struct json *versions; /* those that are served, the storage version first */
    struct json *aliases;  /* singular and short names */
};

struct restore_types {
    struct arena *arena;
    struct map by_name, by_kind;
};

/* The arena holds the types. Functions that return NULL or -E_NOMEM have run out of memory. */
int restore_types_init(struct restore_types *t, struct arena *a) MUST_CHECK;
void restore_types_done(struct restore_types *t);

/* An unknown one is added without a kind. */
struct restore_type *restore_types_get(struct restore_types *t, struct str group,
                                       struct str plural);
/* Takes the names and versions of a CRD, in place of earlier ones. It changes no built-in type. */
int restore_types_define(struct restore_types *t, const struct json *crd) MUST_CHECK;
/* What an owner reference names. NULL: it is unknown. */
const struct restore_type *restore_types_of_reference(const struct restore_types *t,
                                                      const struct json *reference);

/* Whether kubectl would take the word for it: "deploy", "Deployment" or "deployments.apps". */
bool restore_type_matches(const struct restore_type *type, struct str word);
/* The served version in which an object with that stored apiVersion can be sent. NULL: none. */
const char *restore_type_version(const struct restore_type *type, struct str stored_api_version);

#endif
