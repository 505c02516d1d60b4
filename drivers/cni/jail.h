/*
 * The sandbox in which CNI plugins run and their output is parsed: the node's network namespace,
 * but private mount, PID and IPC namespaces. It sees the host's programs and libraries read-only,
 * and four directories of DIR:
 *
 *   bin     /opt/cni/bin, read-only       state   /var/lib/cni
 *   net.d   /etc/cni/net.d, read-only     run     /run and /var/run
 *
 * The owner's host paths are mounted over all that, each at its own path and with the mounts below
 * it. One that does not exist yet is left out, since an agent may create it later.
 *
 * It has CAP_NET_ADMIN, CAP_NET_RAW, and CAP_SYS_ADMIN to enter the pod's network, under the
 * containers' filter of system calls, less those that mount or load programs into the kernel.
 */
#ifndef DRIVERS_CNI_JAIL_H
#define DRIVERS_CNI_JAIL_H

#include "lib/base/err.h"
#include "lib/codec/json.h"

#define JAIL_PLUGINS "/opt/cni/bin"
#define JAIL_CONFIG  "/etc/cni/net.d"
#define JAIL_STATE   "/var/lib/cni"

struct jail {
    const char *dir;
    const struct json *host_paths; /* network.cni_host_paths of keelson.yaml, checked; or NULL */
    int namespace_fd;              /* the pod's network, or -1 */
    const char *namespace_path;    /* of that: a file in /run/netns, which has no other here */
};

/* Runs fn there and waits for it; all that it has started ends with it, or with the caller. What it
 * leaves in `said` comes back, after success too. */
int jail_run(const struct jail *jail, int (*fn)(const void *ctx, struct err *said), const void *ctx,
             struct err *said) MUST_CHECK;

#endif
