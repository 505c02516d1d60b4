/* Between the rules for Services and the reservation of their addresses and ports. */
#ifndef API_KINDS_NETWORK_SERVICE_H
#define API_KINDS_NETWORK_SERVICE_H

#include "controlplane/api/kinds/kinds.h"

bool service_external(const struct json *service); /* type ExternalName */
bool service_headless(const struct json *service);
bool service_has_node_ports(const struct json *service);

/* What these ask is told of a spec: may clients outside the cluster reach it, and is there a port that
 * tells balancers whether this node has endpoints? */
bool service_reachable(const struct json *spec);
bool service_health_checked(const struct json *spec);

/* service_address.c. An update keeps the addresses that it does not speak of; settle brings the fields
 * in line with each other; complete fills the rest in when they are valid. */
void service_address_keep(struct write *w);
void service_address_settle(struct write *w);
void service_address_validate(struct field_errors *e, const struct json *service, const struct json *old);
void service_address_complete(struct write *w);

/* service_validate.c: all but the addresses. */
void service_validate(struct field_errors *e, const struct json *service, const struct json *old);
void service_warn(struct write *w);

/* Are the addresses that the service names in the range, and free? */
void service_ip_check(struct write *w);
/* The same for its node ports. Reports only the first error, as upstream does. */
void service_node_port_check(struct write *w);
/* Chooses what the service needs and adds the reservations to the write; 0, or answered. */
int service_allocate(struct write *w);
/* Of an IPAddress: it cannot be created for a cluster IP that is in use. 0, or answered. */
int service_exclude_address(struct write *w);
/* Gives back all that w->old holds. */
void service_release(struct write *w);

#endif
