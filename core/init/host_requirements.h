/* What a node needs of a Linux host and the appliance has built in: docs/install/linux-host.md. */
#ifndef INIT_HOST_REQUIREMENTS_H
#define INIT_HOST_REQUIREMENTS_H

#include <stdbool.h>

/* Warns of each that is missing, since the feature that needs it may first be used much later. */
void host_requirements_report(bool with_control, bool with_node);

#endif
