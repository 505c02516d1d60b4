/*
 * The status of a pod, as upstream's kubelet writes it, told to the API by a patch of /status
 * whenever it differs from what was told before. One patch at a time for each pod; it is repeated
 * with back-off until the API takes it, always with the newest state. A status that the API rejects
 * causes a Warning event and is sent again every 30 s; meanwhile its conditions are sent alone.
 */
#ifndef NODE_STATUS_STATUS_H
#define NODE_STATUS_STATUS_H

#include "node/kubelet/types.h"

int status_new(struct pod *p) MUST_CHECK; /* the pod's state of this module */
void status_cancel(struct pod *p);        /* its timer and its pending request */
void status_free(struct pod *p);
/* Nothing is sent for so long; then the pod is woken. */
void status_delay(struct pod *p, int64_t delay_ms);
bool status_is_delayed(const struct pod *p);
void status_invalidate(struct pod *p); /* the API server has lost what was sent: its mirror pod is a new one */
/* What changes in the next second is reported at its end, as one change. */
void status_gather(struct pod *p);
/* What the API knows of a pod that this role did not see before: start time, transitions, restarts,
 * the containers' last states. */
void status_recall(struct pod *p, const struct json *tree);
void status_update(struct step *s);
bool status_pending(const struct pod *p); /* something is still to be told */

bool status_says(const struct json *status, const char *condition); /* is True, of a pod or node */

#endif
