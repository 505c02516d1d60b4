/*
 * The processes and namespaces of a cluster of `keelson dev`. drivers/dev implements it.
 *
 *   watcher         waits for the launcher, and removes the cluster's cgroup
 *   `- launcher     PID 1 of a PID namespace, so that nothing outlives it; restarts its children
 *      |- pasta     carries the traffic from the router's namespace to the outside
 *      |- 2 relays  published ports inward; the host's ports and name servers outward
 *      `- nodes     each a `keelson run` with its own root directory and namespaces
 *
 * The router is a network namespace with a bridge for the nodes. Unless the caller is root, all of
 * them are in one user namespace, whose root is the caller. With keep_id, the caller has the same
 * IDs there as outside, and the launcher's children become a root that is a subordinate ID.
 *
 * The cluster's directory holds:
 *
 *   cluster.json    the command line's settings; renamed when the removal begins
 *   launcher.lock   locked by the launcher; the lock names its PID, and cannot become stale
 *   cgroup          the path of the last cgroup, whose name is never used again
 *   launcher.log, nodeN.log
 *   nodeN/          that node's root directory
 *   nodeN.stopping  asks the launcher to stop that node; it renames the file to nodeN.stopped
 */
#ifndef PORT_DEV_CLUSTER_H
#define PORT_DEV_CLUSTER_H

#include "lib/base/buf.h"
#include "lib/port/net.h"

#define DEV_NETWORK        "10.243.0."             /* .1 is the router, and node N has 10 + N */
#define DEV_HOST_NAME      "host.keelson.internal" /* of the router */
#define DEV_CONTEXT_PREFIX "keelson-dev-"
#define DEV_DATA_DIR       "/var/lib/keelson"
#define DEV_SETTINGS_FILE  "cluster.json"
#define DEV_DELETED_FILE   "cluster.json.deleted"

enum { DEV_NODES_MAX = 16, DEV_PORTS_MAX = 32, DEV_NAME_SERVERS = 3, DEV_API_PORT = 6443 };

struct dev_port {
    uint16_t host, cluster;
    bool udp;
};

struct dev_ports {
    struct dev_port all[DEV_PORTS_MAX];
    size_t count;
};

enum { DEV_MOUNTS_MAX = 8 };

struct dev_mount {
    const char *source, *target; /* absolute, or both "" */
};

struct dev_plan {
    const char *name;
    const char *dir; /* absolute */
    unsigned nodes;
    bool keep_id;
    const char *control_config, *worker_config; /* the text of keelson.yaml */
    struct dev_ports published, host_ports;
    struct dev_mount mounts[DEV_MOUNTS_MAX];
    /* One of the host's name servers; called for each query. index < DEV_NAME_SERVERS. */
    struct net_addr (*name_server)(unsigned index);
    /* If a DNS query is for DEV_HOST_NAME, appends the response and returns true. */
    bool (*respond_for_host)(struct str query, struct buf *out);
    /* Appends the host's current lines of resolv.conf, without name servers. */
    void (*resolver_settings)(struct buf *out);
};

/* Appends a line for each missing prerequisite, with the command that provides it. */
void dev_check_host(struct buf *out);
/* Whether keelson-pasta is beside this program. If not, clusters use the host's pasta. */
bool dev_has_own_pasta(void);

/* Opens a directory, and locks it against other commands until the descriptor is closed. create:
 * makes it if it is missing, with mode 0700. -E_NOT_FOUND. -E_AGAIN: it is locked, and !wait. */
int dev_lock_directory(const char *path, bool create, bool wait, int *ret_fd,
                       struct err *err) MUST_CHECK;

/* The sockets on the host's 127.0.0.1. */
struct dev_listeners {
    int fds[DEV_PORTS_MAX + 1]; /* the published ports, then the API's */
    size_t count;
    uint16_t api_port;
};

/* If api_port is 0 or taken, the API gets a free one. */
int dev_listen(const struct dev_ports *published, uint16_t api_port,
               struct dev_listeners *ret_listeners, struct err *err) MUST_CHECK;
void dev_listeners_close(struct dev_listeners *l);

/* Starts the first node of a stopped cluster, whose directory the caller has locked. Until
 * dev_detach, the cluster stops if *ret_channel is closed or one of its processes exits. */
int dev_start(const struct dev_plan *plan, int dir_fd, const struct dev_listeners *listeners,
              int *ret_channel, struct err *err) MUST_CHECK;
/* Waits that long, unless the start has failed. */
int dev_watch(int channel, int delay_ms, struct err *err) MUST_CHECK;
int dev_start_workers(int channel, struct err *err) MUST_CHECK;
/* Waits for pasta. From then on the cluster runs by itself. */
int dev_detach(int channel, struct err *err) MUST_CHECK;

/* A copy in memory of node1's admin.kubeconfig. */
int dev_copy_kubeconfig(int dir_fd, int *ret_fd, struct err *err) MUST_CHECK;

/* For a running cluster; index counts from 0. The first returns once the node is disconnected and
 * its processes are killed. The second does not wait, and leaves a running node alone. */
int dev_node_stop(int dir_fd, unsigned index, struct err *err) MUST_CHECK;
int dev_node_start(int dir_fd, unsigned index, struct err *err) MUST_CHECK;
bool dev_node_is_stopped(int dir_fd, unsigned index);

bool dev_is_running(int dir_fd);
/* Ends the processes, and removes the cgroup, also of a cluster that was killed. orderly: the nodes
 * shut down first. */
int dev_stop(int dir_fd, bool orderly, struct err *err) MUST_CHECK;
/* Removes everything in the directory of a stopped cluster, including subordinate IDs' files, and
 * DEV_DELETED_FILE last. */
int dev_erase(int dir_fd, struct err *err) MUST_CHECK;

#endif
