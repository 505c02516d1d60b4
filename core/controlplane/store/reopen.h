/*
 * A store that is intact may still have to be closed and opened again: its watches cannot follow a
 * state that arrives as a whole, or its replica was removed from the cluster.
 */
#ifndef STORE_REOPEN_H
#define STORE_REOPEN_H

#include "controlplane/store/store.h"

/* fn gets store_options.ctx. Without one, on_fatal is called instead. */
void store_on_reopen(struct store *s, void (*fn)(void *ctx, const char *reason));
/* Calls it, once. From then on the store refuses work, as after a failure. */
void store_request_reopen(struct store *s, const char *reason);

#endif
