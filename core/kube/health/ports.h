/* Who does not get a port of the nodes' addresses. These are notes, since a tenant can cause them.
 */
#ifndef HEALTH_PORTS_H
#define HEALTH_PORTS_H

#include "kube/health/report.h"

void health_ports_check_node(struct health_report *r, const struct json *node);
/* Of a LoadBalancer Service: why it lacks a port, or NULL. */
const char *health_ports_of_service(const struct json *service);

#endif
