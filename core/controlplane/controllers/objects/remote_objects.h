/*
 * The objects that aggregated API servers hold in one namespace. They are listed rather than read
 * from caches, which stay behind unnoticed while a server is down and are missing for a resource
 * that cannot be watched.
 */
#ifndef CTL_OBJECTS_REMOTE_OBJECTS_H
#define CTL_OBJECTS_REMOTE_OBJECTS_H

#include "controlplane/controllers/objects/graph.h"

struct remote_object {
    struct remote_object *next;
    const char *resource_id;
    struct object *object; /* its metadata, without resourceVersion */
};

struct remote_objects {
    bool done;
    struct remote_object *first;
    const char *failure; /* of the first list that failed, or NULL; the others went on */
    const char *refusal; /* as given to remote_objects_new */

    struct ctl_unit *unit;
    struct arena arena;
    const char *key, *namespace;
    const struct json *resource; /* the id of the one being listed; the others follow */
    struct client_call *call;
    struct loop_timer start;
    struct activity_callback start_callback;
};

/* Starts listing, and enqueues the unit's key when it is done. If there is nothing to list, it is
 * done at once and nothing is enqueued. refusal: why a delete has just failed, or NULL; it delays
 * the start. */
int remote_objects_new(struct ctl_unit *u, const char *key, const char *ns, const char *refusal,
                       struct remote_objects **ret_objects) MUST_CHECK;
void remote_objects_free(void *objects); /* accepts NULL */

#endif
