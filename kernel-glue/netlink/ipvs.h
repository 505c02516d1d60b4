/*
 * The kernel's IP virtual server, by generic netlink. All servers are reached by NAT.
 * -E_UNSUPPORTED from any call: the kernel has no IPVS, or not the scheduler.
 */
#ifndef KERNEL_GLUE_NETLINK_IPVS_H
#define KERNEL_GLUE_NETLINK_IPVS_H

#include "lib/base/buf.h"
#include "lib/port/net.h"

struct ipvs { /* all zero at first; the first call opens it */
    int fd;
    uint16_t family_id; /* 0: not open */
};

struct ipvs_service {
    uint8_t protocol;
    struct net_addr at;
    const char *scheduler;
    uint32_t persistence_s; /* 0: none */
};

struct ipvs_server {
    struct net_addr at;
    uint32_t weight, connections;
};

/* Lets IPVS work with connection tracking, and has packets with a bit of the mark delivered to it
 * by a rule and a routing table. */
int ipvs_set_up(uint8_t family, uint32_t mark, uint32_t table, struct err *err) MUST_CHECK;
void ipvs_tear_down(uint8_t family, uint32_t mark, uint32_t table); /* that rule and table */
bool ipvs_present(void);                                            /* asking loads no module */
void ipvs_close(struct ipvs *v);

/* `put` makes or changes; to remove what is not there is no error. servers: gets those that the
 * service has, as struct ipvs_server. */
int ipvs_service_put(struct ipvs *v, const struct ipvs_service *s, struct buf *servers,
                     struct err *err) MUST_CHECK;
/* Those that ipvs_service_put has made, as struct ipvs_service without settings. */
int ipvs_service_list(struct ipvs *v, struct buf *services, struct err *err) MUST_CHECK;
int ipvs_server_list(struct ipvs *v, const struct ipvs_service *s, struct buf *servers,
                     struct err *err) MUST_CHECK;
int ipvs_service_remove(struct ipvs *v, const struct ipvs_service *s, struct err *err) MUST_CHECK;
int ipvs_server_put(struct ipvs *v, const struct ipvs_service *s, const struct net_addr *server,
                    uint32_t weight, struct err *err) MUST_CHECK;
int ipvs_server_remove(struct ipvs *v, const struct ipvs_service *s, const struct net_addr *server,
                       struct err *err) MUST_CHECK;

#endif
