/* What the files of this driver share. See lib/port/dev_cluster.h. */
#ifndef DRIVERS_DEV_DEV_INT_H
#define DRIVERS_DEV_DEV_INT_H

#include <limits.h>

#include "lib/port/dev_cluster.h"

#define DEV_LOCK_FILE   "launcher.lock"
#define DEV_LOG_FILE    "launcher.log"
#define DEV_CONFIG_FILE "/etc/keelson/keelson.yaml"
#define DEV_UPLINK      "uplink" /* the router's tap, which pasta serves */
#define DEV_UPLINK_IP   "10.243.1.2"
#define DEV_PASTA_IP    "10.243.1.1"

enum { DEV_STOP_MS = 30 * 1000 };

/* On the channel, the command sends one of these bytes. The launcher sends a `struct err`: a
 * failure, or one without a code in reply to DEV_DETACH. */
enum dev_request { DEV_START_WORKERS = 'w', DEV_DETACH = 'd' };

/* ---- cluster.c ---- */

struct dev_marks { /* the files that keep a node stopped */
    char stopping[24], stopped[24];
};

struct dev_marks dev_marks_of(unsigned index);
int dev_marks_remove(int dir_fd, unsigned index, struct err *err) MUST_CHECK;

/* ---- users.c ---- */

/* The caller's login name, or the number if it has none. Valid until the next call. */
const char *dev_user_name(void);
/* Whether the caller has subordinate IDs and the programs that map them. */
void dev_users_check(struct buf *out);
/* Gives the calling process all capabilities in a new user namespace, unless it is root already.
 * It is user 0 there, unless keep_id. */
int dev_users_enter(bool keep_id, struct err *err) MUST_CHECK;
/* Calls fn, and if that lacks permission, again in a child in such a namespace, which shares the
 * caller's descriptors. Returns what fn does. */
int dev_users_call(int (*fn)(const void *ctx, struct err *err), const void *ctx,
                   struct err *err) MUST_CHECK;

/* ---- cgroup.c ---- */

void dev_cgroup_check(struct buf *out);
/* Creates the cluster's cgroup, and records it. Under systemd it is a scope, and the calling
 * process moves into it. *ret_leaf_fd: its child for the launcher. */
int dev_cgroup_create(const char *name, int dir_fd, char ret_path[PATH_MAX], int *ret_fd,
                      int *ret_leaf_fd, struct err *err) MUST_CHECK;
/* Removes an empty one. Of a scope, it leaves to systemd all but the nodes' cgroups. */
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
    int netlink_fd, node_links[DEV_NODES_MAX]; /* of the router */
    struct err err;
};

struct net_addr dev_loopback(uint16_t port);
struct net_addr dev_node_address(unsigned index, uint16_t port);
int dev_open_port(const struct net_addr *at, bool udp, int *ret_fd) MUST_CHECK;
/* The caller stays in its network namespace. A failure leaves descriptors open. */
int dev_network_create(const struct dev_plan *plan, struct dev_network *network,
                       struct err *err) MUST_CHECK;

int dev_network_connect(const struct dev_network *network, unsigned index, bool connected,
                        struct err *err) MUST_CHECK;

/* ---- files.c ---- */

/* Writes a node's keelson.yaml and its identity, and the copies of the host's files. */
int dev_files_write(int root_fd, const struct dev_plan *plan, unsigned index,
                    struct err *err) MUST_CHECK;
/* Changes whenever one of those files of the host does. */
uint64_t dev_files_stamp(void);
/* Writes the copies again, for each node that has a directory. */
int dev_files_update(const struct dev_plan *plan, struct err *err) MUST_CHECK;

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
