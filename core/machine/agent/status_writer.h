/*
 * Creates a node's NodeMachine and keeps its status at the wanted values, one request at a time.
 *
 * A member is written only if the stored value is neither the wanted one nor what the API server
 * made of it. So a server that drops a field (an older one, or an empty string) causes no loop.
 * An object that it drops whole is offered again each hour, since the server may be upgraded.
 * A member that the server rejects is logged and left out until it changes; it blocks no other.
 */
#ifndef MACHINE_STATUS_WRITER_H
#define MACHINE_STATUS_WRITER_H

#include "kube/client/client.h"
#include "lib/base/backoff.h"

#define NODE_MACHINES_PATH "/apis/machine.keelson.dev/v1alpha1/nodemachines"

struct status_writer {
    struct loop *loop;
    void (*ready)(void *ctx); /* it is time for another status_writer_sync */
    void *ctx;
    struct list members;
    struct client *client;
    struct client_call *call;
    struct loop_timer retry;
    struct backoff backoff;
    int64_t base_revision;  /* that the request in flight changes; 0: it creates the object */
    int64_t stale_revision; /* known to be outdated: wait for the cache; -1: none */
    bool one_at_a_time;     /* to find the member that was rejected */
};

void status_writer_init(struct status_writer *w, struct loop *loop, void (*ready)(void *ctx),
                        void *ctx);
void status_writer_done(struct status_writer *w);
/* value NULL: the member is to be absent. 1 if that is a change, 0 if not, or -E_NOMEM. */
int status_writer_set(struct status_writer *w, const char *member,
                      const struct json *value) MUST_CHECK;
/* What was last set, in the arena; or NULL. */
struct json *status_writer_get(struct status_writer *w, struct arena *a, const char *member);
/* Sends what is due. machine NULL: it does not exist. */
void status_writer_sync(struct status_writer *w, struct client *client, const struct json *machine,
                        const struct json *node);

#endif
