/* The objects that a list, a watch or a deletecollection selects, read from a snapshot in steps. */
#ifndef API_VERBS_WALK_H
#define API_VERBS_WALK_H

#include "controlplane/api/object.h"
#include "controlplane/api/pacer.h"

struct walk {
    struct api_request *request; /* a paced one */
    const struct selection *selection;
    struct store_snapshot *snapshot; /* set and released by the caller */
    struct str prefix, from, to;
    bool prefetches; /* the text of each object, unless there is a selector */
    /* Not NULL: objects are converted before they are visited, and this gets the webhook's failure.
     */
    void (*conversion_failed)(struct api_request *r, const char *message);
    char resume[STORE_KEY_MAX + 1];
};

/* Sets the range from the request's path and the selection. False: out of memory. */
bool walk_init(struct walk *w, struct api_request *r, const struct selection *selection);
/* True: the range has ended. Otherwise the step is used up, or has failed, or `visit` has returned
 * false for the object that `from` now names, and at which the next call begins. */
bool walk_some(struct walk *w, bool (*visit)(struct api_request *r, struct store_value *v));

#define WALK_EXPIRED "too many of its objects changed while the client was reading; list again"

#endif
