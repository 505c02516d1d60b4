/*
 * Dedicated addresses. A Gateway or IngressClass that has one gets a Service of type LoadBalancer
 * for each requested address, so that an AddressPool or any other load balancer can provide it. The
 * Service's endpoints are private ports of the serving nodes, where the proxy serves only the sites
 * of that object's scopes (kube/machine_api/route_set.h).
 *
 *   placement.c           which objects have one; scopes and private ports; reports of sharing
 *   address_requests.c    which addresses they ask for, may have, and have got
 *   dedicated_services.c  writes the Services and EndpointSlices
 *
 * The job's `requests` are [{ip, permitted, refused}]. Without `ip` any address will do. With
 * `permitted` it may be an external IP. `refused` says why there is to be no Service.
 */
#ifndef CTL_INGRESS_DEDICATED_H
#define CTL_INGRESS_DEDICATED_H

#include "controlplane/controllers/ingress/routing.h"

#define DEDICATED_ADDRESS     INGRESS_ANNOTATION "address"             /* of a class or Gateway */
#define DEDICATED_CLASS       INGRESS_ANNOTATION "load-balancer-class" /* of a class */
#define DEDICATED_ANNOTATIONS INGRESS_ANNOTATION "service-annotations" /* of a class */
enum { DEDICATED_REQUESTS = 16 };                                      /* Gateway API's bound */

/* ---- placement.c ---- */
enum placement { PLACEMENT_UNDECIDED, PLACEMENT_NODES, PLACEMENT_DEDICATED };

enum placement gateway_placement(const struct json *gateway); /* as its status records it */
void gateway_place(struct job *j); /* sets the job's requests and scope, and records it */
const char *listener_scope(struct job *j, const struct json *gateway, const struct json *listener);
void ingress_class_job(struct job *j);
/* Sets the job's scope from its class. Returns the status.loadBalancer that it has at a dedicated
 * address, or had without a class; else NULL. */
struct json *ingress_place(struct job *j);
struct json *ingress_at_nodes(struct job *j, const struct json *set); /* its status.loadBalancer */
/* The scope that serves a host at the job's own dedicated address. */
const char *dedicated_scope_at(struct job *j, int64_t port, const char *host);
void dedicated_port(struct job *j, struct json *port); /* makes a new port of the set private */
void shared_port(struct job *j, int64_t number);       /* notes one at the nodes' addresses */

/* ---- address_requests.c; an owner is a Gateway or an IngressClass ---- */
struct json *requests_of(struct job *j, const struct json *owner);
void requests_check(struct job *j); /* sets `refused` */
const char *request_namespace(const struct json *owner);
const char *request_service_name(struct job *j, const struct json *owner, uint32_t index);
struct json *request_service(struct job *j, const struct json *owner, uint32_t index); /* or NULL */
/* Whether the job's Service, which may be NULL, is to have its address as an external IP. */
bool request_is_external(struct job *j, const struct json *request, const struct json *service);
/* Appends {ip} or {hostname} to `addresses`. Returns what is missing; else a message is a remark.
 */
struct verdict requests_granted(struct job *j, const struct json *owner,
                                const struct json *requests, struct json *addresses);
void address_users_wake(struct routing *r, const struct json *service); /* accepts NULL */

/* ---- dedicated_services.c ---- */
void dedicated_services_check(struct job *j); /* reports invalid settings of the class */
/* After the set and status were planned, so that a rejected Service holds up neither. */
void dedicated_services_settle(struct job *j);

#endif
