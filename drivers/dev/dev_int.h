/* What the files of this driver share. See lib/port/dev_cluster.h. */
#ifndef DRIVERS_DEV_DEV_INT_H
#define DRIVERS_DEV_DEV_INT_H

#include <limits.h>

#include "lib/port/dev_cluster.h"

#define DEV_LOCK_FILE "launcher.lock"
#define DEV_LOG_FILE  "launcher.log"
#define DEV_UPLINK    "uplink" /* the router's tap, which pasta serves */
#define DEV_UPLINK_IP "10.243.1.2"
#define DEV_PASTA_IP  "10.243.1.1"

enum { DEV_STOP_MS = 30 * 1000 };

/* On the channel, the command sends one of these bytes. The launcher sends a `struct err`: a
 * failure, or one without a code in reply to DEV_DETACH. */
enum dev_request { DEV_START_WORKERS = 'w', DEV_DETACH = 'd' };

/* ---- users.c ---- */

/* The caller's login name, or the number if it has none. Valid until the next call. */
const char *dev_user_name(void);
/* Whether the caller has subordinate IDs and the programs that map them. */
void dev_users_check(struct buf *out);
/* Makes the calling process root of a new user namespace, unless it is root already. */
int dev_users_enter(struct err *err) MUST_CHECK;

/* ---- cgroup.c ---- */

void dev_cgroup_check(struct buf *out);
/* Creates the cluster's cgroup, and records it. Under systemd it is a scope, and the calling
 * process moves into it. *ret_leaf_fd: its child for the launcher. */
int dev_cgroup_create(const char *name, int dir_fd, char ret_path[PATH_MAX], int *ret_fd,
                      int *ret_leaf_fd, struct err *err) MUST_CHECK;
/* Removes an empty one, unless systemd does. */
int dev_cgroup_release(const char *path) MUST_CHECK;
/* Kills what is in the recorded one, and releases it. */
int dev_cgroup_end(int dir_fd, struct err *err) MUST_CHECK;

/* ---- relay.c ---- */

struct dev_forward {
    int fd; /* listens, in any network namespace */
    bool udp;
    struct net_addr to;   /* family 0: a name server of the host */
    unsigned name_server; /* which one */
};

/* Gives up all privileges and other descriptors, and forwards connections and datagrams, from the
 * network namespace of the calling process. Returns only on failure. */
int dev_relay_run(const struct dev_plan *plan, const struct dev_forward *forwards, size_t count,
                  struct err *err) MUST_CHECK;

/* ---- network.c ---- */

struct dev_network {
    int router_fd, node_fds[DEV_NODES_MAX]; /* namespaces */
    struct dev_forward outward[2 * DEV_NAME_SERVERS + DEV_PORTS_MAX * (1 + DEV_NODES_MAX)];
    size_t outward_count;
    struct err err;
};

struct net_addr dev_loopback(uint16_t port);
struct net_addr dev_node_address(unsigned index, uint16_t port);
int dev_open_port(const struct net_addr *at, bool udp, int *ret_fd) MUST_CHECK;
/* The caller stays in its network namespace. A failure leaves descriptors open. */
int dev_network_create(const struct dev_plan *plan, struct dev_network *network,
                       struct err *err) MUST_CHECK;

/* ---- node.c, pasta.c: for a child in a new mount namespace; they return only on failure ---- */

int dev_node_exec(const struct dev_plan *plan, unsigned index, int network_fd,
                  struct err *err) MUST_CHECK;
/* The process exits with status 0 once its detached child serves the tap. */
int dev_pasta_exec(int router_fd, struct err *err) MUST_CHECK;

/* ---- launcher.c ---- */

struct dev_launch {
    const struct dev_plan *plan;
    const struct dev_listeners *listeners;
    int dir_fd, channel;
};

/* The watcher's function, for subprocess_fork; ctx is a dev_launch. */
int dev_watcher_main(const void *ctx);

#endif
