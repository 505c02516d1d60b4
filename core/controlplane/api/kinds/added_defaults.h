/*
 * Defaults that an earlier release did not set. A stored object that lacks one stays without it,
 * because adding it would change an immutable spec, start a rollout or give the field a manager.
 */
#ifndef API_KINDS_ADDED_DEFAULTS_H
#define API_KINDS_ADDED_DEFAULTS_H

#include "controlplane/api/write.h"

/* After the kind's own defaults. Running out of memory fails the write's arena. */
void added_defaults_set(struct write *w);

#endif
