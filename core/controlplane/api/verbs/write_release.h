/*
 * A write that waits for the store needs little of its memory. Once that is freed, the next request
 * gets it while it is still in the CPU's cache.
 */
#ifndef API_VERBS_WRITE_RELEASE_H
#define API_VERBS_WRITE_RELEASE_H

#include "controlplane/api/request.h"

/* If r is a create, update or patch in the store: keeps only what its response and another attempt
 * need, and moves r->write. No caller may be using that. */
void write_release_trees(struct api_request *r);

#endif
