/* What a pod's status says about devices: extendedResourceClaimStatus (KEP-5004), and the
 * containers' allocatedResourcesStatus (KEP-4680). */
#ifndef API_KINDS_DEVICES_POD_DEVICES_H
#define API_KINDS_DEVICES_POD_DEVICES_H

#include "controlplane/api/write.h"

/* Of an update. A stored status that breaks these rules can still be changed. */
void pod_devices_validate(struct write *w);

#endif
