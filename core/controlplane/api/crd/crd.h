/*
 * Resources that clients defined. A CustomResourceDefinition in the store becomes a struct crd when
 * it is first asked for, and another one when it changed in a way that matters; requests hold the
 * one they began with. The stored definition is looked at each time, so that what was just created
 * is served and what was just deleted is not. Where none is, one of schema/gateway_api.h may stand in.
 *
 * A struct crd has only what routing and discovery need. Its schemas stay in the stored text.
 *
 * A map of the folder
 *   crd.c          one definition; registry.c: those in the store
 *   schema_cache.h compiled schemas
 *   names.c        conditions of a definition, whose kind is kinds/definition.c
 *   schema_check.c what a schema must be; node.h, node.c: a schema made ready for use
 *   value.c        objects against schemas; prune.c: unknown fields and defaults
 *   object.c       the behaviour of custom objects; validate.h: the validation of a write
 *   cleanup.c      what follows when definitions change or go
 */
#ifndef API_CRD_CRD_H
#define API_CRD_CRD_H

#include "controlplane/api/object.h"
#include "controlplane/api/write.h"
#include "kube/schema/apply/apply.h"
#include "kube/schema/openapi/openapi.h"
#include "kube/schema/runtime.h"

#define CRD_GROUP     "apiextensions.k8s.io"
#define CRD_RESOURCE  "customresourcedefinitions"
#define CRD_FINALIZER "customresourcecleanup.apiextensions.k8s.io"
#define CRD_PREFIX    "/" CRD_GROUP "/" CRD_RESOURCE "/" /* of keys in the store */
#define CRD_SCHEMA_PATH "schema.openAPIV3Schema"       /* in an element of spec.versions */

enum { CRD_SELECTABLE = 8 };

struct crd_node;
struct conversion_hook;
struct schema_cache;

struct crd_version {
    struct kind kind;
    const struct crd *crd;
    struct schema_runtime_names names;
    const char *name;
    bool served, storage, has_schema;
    const char *deprecation;          /* what to warn with, or NULL */
    struct schema_cache_entry *compiled; /* or NULL */
    const struct json *selectable;    /* selectableFields, or NULL */
    const struct json *subresources;  /* {"status": {}, "scale": {...}} or NULL */
    const struct schema_resource *main, *status, *scale; /* the last two may be NULL */
};

struct crd {
    uint32_t refs;
    struct arena arena;
    int64_t revision;   /* of the definition as last seen */
    struct store_value *stored;   /* at that revision, referenced; NULL: it is built in */
    uint8_t digest[SHA256_BYTES]; /* of what this was made from */
    struct schema_cache *schemas;
    const char *name, *group, *uid;
    const struct json *webhook;   /* spec.conversion.webhook; NULL: versions differ by name only */
    struct conversion_hook *hook; /* once it was called */
    void (*drop_hook)(struct conversion_hook *h);
    bool established, terminating, namespaced, preserves_unknown;
    struct crd_version *versions;
    size_t version_count, storage; /* storage: index */
    bool seen;                     /* by the last look at all of them */
    bool replaced;                 /* the store has another one of its name, or none */
    bool refused; /* a name it wants is taken */
    bool goes;    /* it is deleted, and waits for its objects to go first */
    int64_t deleted_us;
};

struct crd *crd_ref(struct crd *c);
void crd_unref(struct crd *c);

/* From the definition as stored. previous: of the same name, or NULL; it is updated and returned with
 * another reference if it still serves. -E_INVALID: not one that could be served; -E_NOMEM. */
int crd_new(struct schema_cache *schemas, struct store_value *stored, struct crd *previous,
            struct crd **ret) MUST_CHECK;
/* index: of schema/gateway_api.h. -E_NOMEM. */
int crd_new_built_in(struct schema_cache *schemas, size_t index, struct crd **ret) MUST_CHECK;
/* spec.versions with the schemas, to be read only. The tree is lazy: check the arena afterwards. */
const struct json *crd_read_versions(const struct crd *c, struct arena *a);

/* ---- registry.c ---- */
struct crds; /* api->crds */
int crds_new(struct api *api) MUST_CHECK;
void crds_free(struct api *api);
struct schema_cache *crds_schemas(struct api *api);
/* Whether all stored definitions have been read, so that listing them is cheap. If not, they are read
 * in the next turns of the loop. */
bool crds_loaded(struct api *api);

/* The established definition of a resource, with a reference for the caller; NULL: there is none.
 */
struct crd *crd_get(struct api *api, struct str group, struct str plural);
/* The established ones of a group, or all if group.p is NULL. By name, borrowed until the next call of
 * this section. -E_NOMEM. */
int crd_all(struct api *api, struct str group, struct crd *const **ret, size_t *ret_count) MUST_CHECK;
/* The stored ones, also those that are not served. */
int crd_every(struct api *api, struct crd *const **ret, size_t *ret_count) MUST_CHECK;
const struct crd_version *crd_version_find(const struct crd *c, struct str version);

/* Sets r->resource and r->crd for a path that the tables do not know. */
void crd_find_resource(struct api_request *r);

/* Of a resource made from a definition; else NULL. */
static inline const struct crd_version *crd_of(const struct schema_resource *r)
{
    return (const struct crd_version *)schema_runtime_owner(r);
}

/* ---- object.c ---- */
void crd_kind_init(struct crd_version *v, struct arena *a);
/* As schema_check, for an object of a definition's resource; another's without a type: 0. */
int crd_check(struct arena *a, const struct schema_resource *res, struct json *object,
              enum schema_validation mode, struct schema_problems *problems,
              struct err *err) MUST_CHECK;
int crd_from_stored(struct arena *a, const struct schema_resource *res,
                    struct json *object) MUST_CHECK;
/* Borrowed as by schema_cache_get. Out of memory: the arena has failed. */
struct apply_node crd_apply_node(struct arena *a, const struct schema_resource *res);

/* ---- cleanup.c ---- */
int crd_cleanup_new(struct api *api) MUST_CHECK;
void crd_cleanup_free(struct api *api);
void crd_cleanup_tick(struct api *api);

/* ---- openapi.c ---- */
enum crd_openapi_part { CRD_OPENAPI_PATHS, CRD_OPENAPI_SCHEMAS };
/* What a definition adds to a document: of all versions that are served, or of one. -E_NOMEM. */
int crd_openapi_put(struct openapi_writer *w, const struct crd *c, struct str version,
                    enum crd_openapi_part part) MUST_CHECK;

#endif
