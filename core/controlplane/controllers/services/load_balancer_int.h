/*
 * The controller of Services of type LoadBalancer. A Service's status is the only record.
 *
 *   load_balancer.c     decides who provides a Service's addresses, and writes the status
 *   address_request.c   what a Service requests, in Keelson's terms and in MetalLB's
 *   pinned_address.c    what it requests in Cilium's and kube-vip's
 *   pool_addresses.c    addresses from AddressPools; pool_shares.c: how many a namespace gets
 *   node_addresses.c    the nodes' addresses (kube/machine_api/node_balancer.h); node_ports.c:
 * their ports
 *
 * Allocation failures are recorded in the job's arena.
 */
#ifndef CTL_SERVICES_LOAD_BALANCER_INT_H
#define CTL_SERVICES_LOAD_BALANCER_INT_H

#include "controlplane/controllers/ctl_int.h"
#include "kube/machine_api/address_pool.h"
#include "kube/machine_api/node_balancer.h"

#define LB_COMPONENT "load-balancer-controller"
/* The index has a Service under each address in its status, and under these. */
#define LB_INDEX        "balancer"
#define LB_ALL          "all"       /* it wants an address */
#define LB_WAITING      "waiting"   /* and lacks one */
#define LB_POOLLESS     "poolless"  /* it has the nodes' addresses, or none */
#define LB_LOCAL        "local"     /* the same, with externalTrafficPolicy: Local */
#define LB_SHARING      "sharing/"  /* + the hash of its sharing key */
#define LB_HOLDS        "holds/"    /* + each cluster IP and external IP */
#define LB_REQUESTS     "requests/" /* + each address that it requests */
#define LB_WANTS_PORT   "wants/"    /* + a port's name */
#define LB_HAS_PORT     "reserved/" /* likewise */
#define LB_HAS_NODEPORT "nodePort/" /* likewise */

enum { LB_TOKEN_BYTES = 16 + NET_ADDR_TEXT };

struct balancers {
    struct ctl_unit unit;
    struct cache *services, *pools, *nodes, *slices, *namespaces, *definitions;
    struct map promised; /* index value -> the key whose write of it may be in progress */
    struct map blocked;  /* keys that wait for the end of a promise */
    struct map reached;  /* first address of a range -> struct net_addr: where its search ended */
    struct map told;
    bool withdraws; /* the part is disabled: it has only `services` and `nodes` */
};

struct address_request {
    const char *pool, *pool_source;          /* "": any; the annotation that names it */
    const char *address[2], *address_source; /* IPv4, IPv6; "": any */
    const char *sharing_key;                 /* "": it shares no address */
    const char *error;                       /* NULL: the request is valid */
};

struct balancer_job {
    struct balancers *u;
    struct arena *a;
    struct plan *plan;
    const char *key;
    const struct object *object;
    struct json *service; /* as it is stored */
    struct json *status;  /* as it is to be; at first without addresses */
    struct address_request request;
    struct json *promises; /* index values that the write takes, as names of members */
    bool blocked;          /* nothing is written */
};

/* ---- load_balancer.c ---- */
const struct json *balancer_ingress(const struct json *service);
uint32_t balancer_family_count(const struct json *service);
uint8_t balancer_family(const struct json *service, uint32_t index);
bool balancer_is_local(const struct json *service);
bool balancer_condition_holds(const struct json *service, const char *type);
void balancer_enqueue(struct balancers *u, const char *index_value);
/* Of the first two arguments, joined. */
const char *balancer_token(const char *prefix, struct str name, char ret_token[LB_TOKEN_BYTES]);
/* True: another Service may be taking it, and the job is blocked until that is known. */
bool balancer_await(struct balancer_job *j, const char *index_value);
void balancer_condition_put(struct balancer_job *j, const char *type, bool holds,
                            const char *reason, const char *message);
/* A new entry of status.loadBalancer.ingress. */
struct json *balancer_add_address(struct balancer_job *j, const char *ip, const char *mode);

/* ---- address_request.c ---- */
struct address_request address_request_read(struct arena *a, const struct json *service,
                                            bool with_metallb);
cache_index_fn address_request_index; /* LB_HOLDS and LB_REQUESTS */
bool address_request_is_specific(const struct address_request *r);
const char *address_request_sharing_key(const struct json *service);
const char *address_request_sharing_token(const char *key, char ret_token[LB_TOKEN_BYTES]);
/* Why the two cannot have one address, or NULL. */
const char *address_request_conflict(const struct json *service, const struct json *other);

/* ---- pinned_address.c ---- */
const struct json *pinned_address_annotation(const struct json *service); /* or NULL */
/* Adds the annotation to j->request. False: there is none, or it does not apply. */
bool pinned_address_request(struct balancer_job *j);
/* After the assignment. provided: by this controller; requested: the result of the above. */
void pinned_address_report(struct balancer_job *j, bool provided, bool requested);

/* ---- pool_addresses.c ---- */
bool pool_addresses_offered(struct balancer_job *j); /* to Services that request nothing */
bool pool_addresses_kept(struct balancer_job *j);    /* it requests an address that it has */
void pool_addresses_assign(struct balancer_job *j);
/* Assigned only on request: some devices take it for a network or broadcast address. */
bool pool_addresses_excluded(const struct net_addr *a);

/* ---- pool_shares.c ---- */
/* Whether the Service's namespace may take one more address of the pool with these ranges. */
bool pool_shares_allow(struct balancer_job *j, const struct json *ranges, uint8_t family);
/* Whether a namespace may take all free addresses of the pool that it requests. */
bool pool_shares_cover_requests(struct balancer_job *j, const char *namespace,
                                const struct json *ranges, uint8_t family);
/* Whether the pool keeps its last addresses for the Service's namespace. */
bool pool_shares_reserved_for(struct balancer_job *j, const struct json *ranges, uint8_t family);

/* ---- node_addresses.c ---- */
int node_addresses_start(struct balancers *u) MUST_CHECK;
/* Whether this controller wrote the addresses in the status, and they are the nodes'. */
bool node_addresses_assigned(const struct json *service);
bool node_addresses_replaced(struct balancer_job *j);  /* by a cloud's, which look the same */
bool node_addresses_requested(struct balancer_job *j); /* it requests only nodes' addresses */
/* The Node that has this address, in canonical form; or NULL. */
const struct object *node_addresses_owner(struct balancer_job *j, const char *address);
void node_addresses_assign(struct balancer_job *j);

/* ---- node_ports.c ---- */
cache_index_fn node_ports_index;
void node_ports_changed(struct balancers *u, const struct json *old, const struct json *new);
/* Returns the port list, and adds a sentence to `problems` for each port that is not in it. */
struct str node_ports_reserve(struct balancer_job *j, struct buf *problems);

#endif
