/*
 * The node's part of a reset (kube/machine_api/machine_power.h), from the moment that it is
 * InProgress.
 *
 *   record it on disk --> terminate the pods --> report Leaving --> wait --> OPERATION_RESET
 *                                                                    |
 *                  controlplane/controllers/nodes/machine_reset.c deletes Member and Node +
 *
 * With the record, every later start continues here, and the kubelet does not register a new Node.
 * A member of the datastore erases itself only once it has been removed, so a power cut never costs
 * the cluster a vote that it counts on. Any other machine, and any forced one, erases itself when
 * its Node is gone. If the request disappears before that, the reset is cancelled.
 */
#ifndef MACHINE_RESET_H
#define MACHINE_RESET_H

#include "machine/agent/agent.h"

enum { RESET_ID_BYTES = 40 };

struct reset {
    struct machine_agent *agent;
    char request[RESET_ID_BYTES]; /* "": none is recorded */
    char node_uid[RESET_ID_BYTES];
    bool keep_configuration, needs_removal;
    bool erasing; /* the operation has been requested */
    struct loop_timer retry;
};

/* dir_fd: machine_agent_options.dir_fd. */
bool reset_is_recorded(int dir_fd);

/* Reads the record, if there is one. */
void reset_init(struct reset *r, struct machine_agent *agent);
void reset_done(struct reset *r);
/* request: spec.power. */
int reset_record(struct reset *r, const struct json *request, struct err *err) MUST_CHECK;

/* These do nothing without a record. The first returns the phase to report, or NULL. */
const char *reset_sync(struct reset *r, const struct json *machine, const struct json *node);
void reset_node_missing(struct reset *r);
void reset_member_removed(struct reset *r);

#endif
