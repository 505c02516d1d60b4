/*
 * Removes what a stopped `keelson run` has left on a Linux host, and nothing else. Every function
 * needs root, can be repeated, and continues after a failure to return the first one.
 * drivers/cleanup implements it. data_fd is the data directory.
 */
#ifndef PORT_HOST_CLEANUP_H
#define PORT_HOST_CLEANUP_H

#include <sys/types.h>

#include "lib/base/buf.h"
#include "lib/port/net.h"

/* A `keelson run` that uses this data directory; 0: none. */
pid_t host_find_supervisor(int data_fd);
/* Whether a node runs on it, also one in a container. Releases up to 0.3.0 take no lock. */
bool host_data_dir_is_locked(int data_fd);
/* The runtime process of any node in this network namespace; 0: none. */
pid_t host_find_runtime(void);

/* The pods that the data directory records: SIGTERM, SIGKILL after grace_ms, then their cgroups.
 * Returns how many there were. running_fd: the data directory of a running node, or -1. Its pods
 * stay, although a copy of it records them too. */
int host_remove_pods(int data_fd, int running_fd, int grace_ms, struct err *err) MUST_CHECK;
/* The pods' mounts, and those that show the data directory in /var/log and /var/lib/kubelet. A file
 * system that the administrator has mounted for the data directory stays. */
int host_remove_mounts(int data_fd, struct err *err) MUST_CHECK;
/* The devices of replicated volumes, unless a node is running. With `only_suspended`, it only fails
 * the I/O of those that wait for their peers, so that their pods can exit. */
int host_remove_replicas(bool only_suspended, struct err *err) MUST_CHECK;
/* Whether that entry of a directory of volumes is a copy of a replicated volume, with its data. */
bool host_is_replica(int dir_fd, const char *name);
/* Keelson's links, routes, nftables tables and IPVS services, and the DNS address. */
int host_remove_network(const struct net_addr *dns, struct err *err) MUST_CHECK;

/* A file or a tree, without following links or entering mounts; one that is missing is no error. If
 * the path itself is a mount point, it is emptied. */
int host_remove_path(int dir_fd, const char *path, struct err *err) MUST_CHECK;
/* Removes a directory if it is empty. */
void host_remove_if_empty(int dir_fd, const char *path);
/* Appends the names in a directory, each followed by a NUL. */
int host_list_directory(int dir_fd, struct buf *out, struct err *err) MUST_CHECK;

#endif
