/*
 * The objects that every cluster has. The functions here describe them, and defaults/reconcile.c
 * writes those that are missing or differ (api_bootstrap).
 */
#ifndef API_DEFAULT_OBJECTS_H
#define API_DEFAULT_OBJECTS_H

#include "lib/codec/json.h"

/* The ConfigMap of kube-system that records what is created only once. */
#define DEFAULTS_RECORD "keelson-defaults"

struct api;

/* What a leader does about later changes, once it has found the object correct. */
enum default_upkeep {
    DEFAULT_ONCE,     /* nothing */
    DEFAULT_RECREATE, /* creates it again if it is deleted */
    DEFAULT_ENFORCE,  /* also reverts edits */
};

struct default_object {
    const char *group, *resource, *ns, *name; /* "": the core group; no namespace */
    struct json *object;                      /* NULL: it is to be deleted */
    /* Corrects `stored`. 1: changed; 0: it was correct;
     * -E_CONFLICT: it must be deleted and created again. NULL: any object of that name will do. */
    int (*update)(struct arena *a, struct json *stored, const struct json *wanted);
    enum default_upkeep upkeep;
    const char *manager; /* of its fields; or NULL */
    const char *version; /* NULL: v1 */
    bool updates_status; /* `update` changes only the status */
    struct default_object *next;
};

/* A list in an arena. It is incomplete if the arena has failed. */
struct defaults {
    struct api *api;
    struct arena *arena;
    struct default_object *first, *last;
};

/* Copies the struct. */
void defaults_add(struct defaults *d, const struct default_object *o);
/* Whether the store has any object of a resource. */
bool defaults_any_stored(struct defaults *d, const char *group, const char *resource);

/* Has a leader compare the objects now, and not at the end of the period. */
void defaults_changed(struct api *api);

/* These three add all that are DEFAULT_ONCE, and no others. */
void defaults_add_initial(struct defaults *d);
void defaults_add_disabled(struct defaults *d); /* removes what they left */
void defaults_add_roles(struct defaults *d);    /* auth/default_roles.c */
void defaults_add_kubeadm(struct defaults *d);  /* a part of defaults_add_initial */

void defaults_add_cluster(struct defaults *d);
void defaults_add_serving_bundle(struct defaults *d);
void defaults_add_flow_control(struct defaults *d);

#endif
