/*
 * Static pods, from keelson.yaml. They run whether or not the API server is reachable. Each has a
 * mirror pod of the same name, which gets its status and is recreated if deleted. The UID is a
 * hash of the manifest, so a changed manifest is another pod.
 */
#ifndef NODE_STATIC_PODS_H
#define NODE_STATIC_PODS_H

#include "node/kubelet/types.h"

int static_pods_start(struct node *n) MUST_CHECK;
int static_pods_add(struct node *n, struct arena *a, const struct json *manifest) MUST_CHECK;
bool static_pods_any(const struct node *n);
bool static_pods_is_uid(const char *uid); /* of one, now or formerly */
struct pod *static_pods_find(const struct node *n, const char *ns, const char *name);
/* True for a mirror pod, which nobody must run; one that mirrors nothing is deleted. */
bool static_pods_take_mirror(struct node *n, const struct object *o);
/* At each step of a static pod: gives the step's tree the mirror's status, or sees to a mirror. */
void static_pods_mirror(struct step *s, struct json *tree);
const struct object *static_pods_mirror_of(const struct pod *p); /* of any pod; NULL: it has none */
bool static_pods_awaits_mirror(const struct pod *p); /* it has none, and none was rejected */
void static_pods_mirror_free(struct pod *p);

#endif
