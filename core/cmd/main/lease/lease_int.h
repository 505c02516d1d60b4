/*
 * State and functions that the files of `lease` share. It is level-triggered: each link event,
 * address event, lease and deadline runs the whole reconciliation.
 *
 *   lease_links.c       lists links, brings them up, creates bonds and VLANs, picks the ports
 *   lease_undo.c        undoes what a process with another configuration did to links
 *   lease_port.c        DHCP on one port, and its saved lease
 *   lease_addressing.c  ranks the ports, and applies their addresses and routes
 *   lease_time.c        NTP
 *   lease_role.c        runs these in order, and reports to PID 1
 */
#ifndef MAIN_LEASE_LEASE_INT_H
#define MAIN_LEASE_LEASE_INT_H

#include "drivers/host/stable_mac.h"
#include "drivers/net/lwip/lease_file.h"
#include "drivers/net/lwip/lwip.h"
#include "drivers/netif/address_watch.h"
#include "lib/ipc/role_env.h"
#include "lib/net/ntp_client.h"
#include "machine/config/host_network.h"
#include "machine/node_ip/home.h"

enum { LEASE_MAX_LINKS = 64, LEASE_MAX_PORTS = 32, LEASE_NOTICE = 600, LEASE_REPORT = 4096 };
enum { LEASE_SETTLE_MS = 10000 }; /* a missing NIC, link or DHCP server is a problem after this */
enum { LEASE_DISK_MS = 30000 };   /* the wait for saved leases and MAC addresses */

enum lease_state {
    LEASE_NONE,
    LEASE_SAVED, /* from an earlier boot, unexpired, and not yet used */
    LEASE_ACTIVE,
};

/* A link that gets addresses. */
struct lease_port {
    struct lease_role *role;
    const struct host_interface *config;
    struct link_info link;
    bool wanted;        /* marked in each reconciliation */
    int64_t carrier_ms; /* when it appeared, or its carrier last changed */
    struct lwip_port *lwip;
    bool running; /* DHCP or conflict detection */
    int64_t started_ms;
    struct net_addr conflict; /* an address that another host uses too */
    uint8_t conflict_mac[6];
    int64_t conflict_ms;
    uint32_t mtu_before_dhcp; /* 0: DHCP has not changed it */

    enum lease_state state;
    struct dhcp_lease lease; /* with LEASE_NONE, its address is the one to request, if any */
    int64_t expires_ms;
    struct lease_file file;
    bool loaded, unsaved;
};

struct lease_role {
    struct role_env *env;
    const struct json *settings; /* `network`; may be NULL */
    struct host_network config;
    int netlink_fd, events_fd;
    int dir_fd; /* -1 until the state partition is mounted */
    struct loop_fd events;
    struct loop_timer timer;
    int64_t started_ms;
    struct lwip_stack *lwip;

    struct link_info links[LEASE_MAX_LINKS];
    size_t link_count;
    struct stable_macs macs;
    struct lease_port *ports[LEASE_MAX_PORTS]; /* best first */
    size_t port_count;
    int primary; /* the link of the best port in use; 0: there has been none */
    struct home_nic home;
    struct address_watch kernel;
    struct address_state choice;

    struct ntp_client *ntp;
    int64_t time_base_ns; /* of the last NTP sample; 0: none */

    bool failed; /* an operation of the last reconciliation */
    char problems[LEASE_NOTICE], network_notice[LEASE_NOTICE], time_notice[LEASE_NOTICE];
    const char *status;
    unsigned char report[LEASE_REPORT]; /* the last MSG_LEASE */
    size_t report_bytes;
};

/* ---- lease_role.c ---- */
void lease_reconcile_soon(struct lease_role *r);
/* Has this time (of loop_now_ms) come? If not, there will be a reconciliation when it does. */
bool lease_reached(struct lease_role *r, int64_t deadline_ms);
/* Adds to what the console shows until the next reconciliation. */
void lease_problem(struct lease_role *r, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* The same for a failed operation, which is retried. */
void lease_failed(struct lease_role *r, const char *subject, const struct err *err);
/* Sends a notice to PID 1 and the log, unless it equals `shown`, which is updated. */
void lease_notify(struct lease_role *r, enum start_msg_type type, char shown[LEASE_NOTICE],
                  const char *text);

/* ---- lease_links.c ---- */
/* Could an event of this link change anything? */
bool lease_link_matters(const struct lease_role *r, const struct link_info *link);
/* False if the links could not be listed, or wait for their MAC addresses. */
bool lease_links_reconcile(struct lease_role *r);
void lease_link_set_mtu(struct lease_role *r, const struct link_info *link, uint32_t mtu);
/* Orders eth2 before eth10. */
int lease_link_compare(const struct link_info *a, const struct link_info *b);

/* Whether the selector names this link. */
bool lease_link_selects(const struct host_link *selector, const struct link_info *link);

/* ---- lease_undo.c ---- */
/* Before h is applied to its link: notes on the link how that is undone. */
void lease_undo_note(struct lease_role *r, const struct host_interface *h,
                     const struct link_info *link);
/* At the start: deletes bonds and VLANs, and restores MTUs, that are no longer configured so. */
void lease_undo(struct lease_role *r);

/* ---- lease_port.c ---- */
struct lease_port *lease_port_new(struct lease_role *r, const struct host_interface *config,
                                  const struct link_info *link);
void lease_port_free(struct lease_port *p);
void lease_port_reconcile(struct lease_port *p, const struct link_info *link);
/* Writes the lease to disk if it has changed. */
void lease_port_save(struct lease_port *p);
/* The lease in use, or NULL. */
const struct dhcp_lease *lease_port_lease(const struct lease_port *p);

/* ---- lease_addressing.c ---- */
/* False while a better port is expected to get its address shortly: *ret_net is not final. */
bool lease_addressing_reconcile(struct lease_role *r, struct machine_net *ret_net);

/* ---- lease_time.c ---- */
int lease_time_start(struct lease_role *r) MUST_CHECK;
void lease_time_reconcile(struct lease_role *r, const struct machine_net *net);
/* Seconds since 1970, by NTP if it is known. */
int64_t lease_time_now_s(const struct lease_role *r);

#endif
