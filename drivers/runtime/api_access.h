/* Admits the node's pods to an API that is hidden from other machines
 * (machine/init/api_listener.h). */
#ifndef DRIVERS_RUNTIME_API_ACCESS_H
#define DRIVERS_RUNTIME_API_ACCESS_H

#include "drivers/runtime/engine_int.h"

/* Admits the pod bridge, or the interface that CNI plugins gave each pod. Their bridge may also
 * have a NIC, so there only the pods' addresses are admitted. Does nothing without
 * engine_options.api_listen. A failure is logged: pods that do not use the API still work. */
void api_access_update(struct engine *e);
/* Call it before the plugins release the pod's address, which another machine may get next. */
void api_access_revoke(struct sandbox *p);

#endif
