/* The pod manager: the node's pods by UID, from the API server's watch and from the runtime. */
#ifndef NODE_PODS_H
#define NODE_PODS_H

#include "kube/client/client.h"
#include "node/kubelet/types.h"

int pods_start(struct node *n) MUST_CHECK;
struct pod *pods_get(const struct node *n, const char *uid);
/* From the API's object; NULL when out of memory. */
struct pod *pods_add(struct node *n, struct object *o);
struct pod *pods_add_orphan(struct node *n, const char *uid, const char *ns, const char *name);
void pods_forget(struct pod *p);
/* Has the API delete just this pod, at once. As client_do. */
int pods_delete(struct node *n, struct arena *a, const struct object *o, client_reply_fn *done,
                void *ctx, struct client_call **ret_call) MUST_CHECK;
/* Now and then: finds orphans, and pods whose deletion the watch has missed. */
void pods_reconcile(struct node *n);
void pods_reading_state(struct node *n); /* before the runtime's state is read */
void pods_state_read(struct node *n);    /* after: what was not reported is lost */
struct pod *pods_find(const struct node *n, const char *ns, const char *name);
void pods_free(struct pod *p);
/* Ephemeral containers that the object has got since. */
void pods_add_ephemeral(struct pod *p, const struct json *spec);

#endif
