/* What a shutdown (shutdown.c) means for a pod's state machine. */
#ifndef NODE_SHUTDOWN_H
#define NODE_SHUTDOWN_H

#include "node/kubelet/types.h"

/* New pods stay Pending until the next boot. Rejecting them would make their controllers create one
 * failed pod after another, and use up a Job's backoffLimit. */
bool shutdown_defers_pod(const struct pod *p);
/* It is to start again with the machine, so the API must not learn that it has stopped. */
bool shutdown_holds_status(const struct pod *p);
/* The API shows that a shutdown, also of an earlier boot, has failed this replica, and its
 * controller will replace it but not delete it. */
bool shutdown_deletes_pod(const struct step *s);

#endif
