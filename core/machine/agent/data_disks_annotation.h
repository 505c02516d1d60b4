/* Keeps DATA_DISKS_ANNOTATION (lib/port/data_disk.h) of the Node equal to the disks that are ready.
 */
#ifndef MACHINE_DATA_DISKS_ANNOTATION_H
#define MACHINE_DATA_DISKS_ANNOTATION_H

#include "machine/agent/agent.h"

struct data_disks_annotation { /* starts with zeros and the agent */
    struct machine_agent *agent;
    struct client_call *call;
    int64_t not_before_ms;
};

/* Its text; empty if the Node has none. */
struct str data_disks_annotation_of(const struct json *node);
/* From a part's sync, which it has called again when needed. disks: status.dataDisks. */
void data_disks_annotation_sync(struct data_disks_annotation *n, const struct json *disks,
                                const struct json *node);
void data_disks_annotation_done(struct data_disks_annotation *n);

#endif
