/* Keeps DATA_DISKS_ANNOTATION (lib/port/data_disk.h) of the Node equal to the disks that are ready.
 */
#ifndef MACHINE_DATA_DISKS_ANNOTATION_H
#define MACHINE_DATA_DISKS_ANNOTATION_H

#include "kube/client/node_writer.h"
#include "machine/agent/agent.h"

/* Its text; empty if the Node has none. */
struct str data_disks_annotation_of(const struct json *node);
/* From a part's sync, which it has called again when needed. disks: status.dataDisks. The writer
 * starts zeroed, and ends with node_writer_done. */
void data_disks_annotation_sync(struct node_writer *w, struct machine_agent *agent,
                                const struct json *disks, const struct json *node);

#endif
