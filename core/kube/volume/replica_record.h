/* Converts between a ReplicatedVolume (replicated.h) and the arbiter's view of it. */
#ifndef STORAGE_REPLICA_RECORD_H
#define STORAGE_REPLICA_RECORD_H

#include "kube/volume/replica_arbiter.h"
#include "lib/codec/json.h"

/* As `node`, one of spec.copies, sees it. */
struct replica_record replica_record_read(const struct json *object, struct str node);
/* Applies a decision's change to the status. Returns the node's entry of status.copies, to which
 * the caller adds what the arbiter does not know. */
struct json *replica_record_write(struct arena *a, struct json *object, struct str node,
                                  const struct replica_decision *d);
/* replica_record_forget for the object. */
void replica_object_forget(struct json *object);

/* status.copies[].state; "" for REPLICA_UNREPORTED. */
const char *replica_state_name(enum replica_state state);

#endif
