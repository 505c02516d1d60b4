/* What can be scaled: the subresource `scale` of built-in and defined kinds. */
#ifndef CTL_SCALING_TARGET_H
#define CTL_SCALING_TARGET_H

#include "controlplane/controllers/ctl_int.h"

#define SCALING_DEFINITIONS "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

/* Where the scale of an object is that a reference names by apiVersion, kind and name; definitions: the cache of
 * SCALING_DEFINITIONS. NULL: its kind is not known, or has none. */
char *scaling_path(struct arena *a, const struct cache *definitions, const char *ns, const struct json *reference);
/* For a kind of an aggregated API server: where its resources are listed, and the same by that list. Or NULL. */
char *scaling_discovery_path(struct arena *a, const struct json *reference);
char *scaling_discovered_path(struct arena *a, const struct json *list, const char *ns, const struct json *reference);
/* "ingresses.networking.k8s.io": how the API of custom metrics names the kind of a reference. NULL: not known. */
char *scaling_resource(struct arena *a, const struct cache *definitions, const struct json *reference);
/* Do two references (apiVersion, kind, name) name the same object, in whatever version? */
bool scaling_same(const struct json *a, const struct json *b);
/* Index function, under the name "target": namespace and name of spec.scaleTargetRef. */
void scaling_index(const struct json *tree, void (*emit)(void *, const char *), void *arg);
/* Of that index: those whose target is named like that of `scaler`. */
void scaling_each(const struct cache *c, const struct json *scaler, bool (*fn)(void *ctx, struct object *o), void *ctx);
/* The cache of CustomResourceDefinitions, as the functions here need it. */
int scaling_definitions(struct ctl_unit *u, struct cache **ret_cache) MUST_CHECK;

#endif
