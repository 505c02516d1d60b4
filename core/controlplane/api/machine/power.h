/*
 * The subresources reboot, shutdown and reset of a NodeMachine. A request is checked, and stored in
 * spec.power together with an Event that names its user. kube/machine_api/machine_power.h has the
 * phases.
 */
#ifndef API_MACHINE_POWER_H
#define API_MACHINE_POWER_H

#include "controlplane/api/write.h"

void power_handle(struct api_request *r);

#endif
