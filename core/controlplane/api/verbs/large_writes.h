/*
 * Writes of large objects take turns: one begins per turn of the loop, and only while half of the
 * store's room for pending commands is free and those in progress leave memory. Small requests
 * are therefore served between them, and are not refused because of them.
 */
#ifndef API_VERBS_LARGE_WRITES_H
#define API_VERBS_LARGE_WRITES_H

#include "controlplane/api/next_turn.h"
#include "controlplane/api/request.h"

struct large_writes {
    struct list waiting; /* of requests, by turn_link */
    struct next_turn next;
    struct loop_timer retry;
    bool turn_taken;
};

void large_writes_init(struct api *api);
void large_writes_done(struct api *api);

/* A step: refuses a large write with 429 while its holder is over its share of memory. */
int large_write_check_memory(struct api_request *r);
/* Calls `begin` now, or when it is the request's turn; never after the request has ended. */
void large_write_schedule(struct api_request *r, void (*begin)(struct api_request *r));

#endif
