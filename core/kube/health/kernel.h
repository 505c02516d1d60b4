/* Notes an appliance whose kernel is too old to have current security fixes. */
#ifndef HEALTH_KERNEL_H
#define HEALTH_KERNEL_H

#include "kube/health/report.h"

/* The arguments are those of health_node_check. */
void health_kernel_check(struct health_report *r, const struct json *node,
                         const struct json *machine);

#endif
