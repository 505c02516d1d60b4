/*
 * The table of roles: which processes make up Keelson, and what each may reach. This
 * table is the architecture; the supervisor only carries it out.
 *
 * A role is this same program started again with argv[0] "keelson: NAME" and a control socket
 * (link/imsg, core/link/start_msg.h) on descriptor 3. A new one is its id here, its row in
 * role.c and role_rights.c, and its entry point in core/main/role_main.c.
 */
#ifndef LINK_ROLE_H
#define LINK_ROLE_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/err.h"

enum role_id {
    ROLE_NONE,
    ROLE_INIT,    /* PID 1, or the supervisor on an ordinary host */
    ROLE_SETUP,   /* one-shot children of init: modules, mounts, configuration, addresses */
    ROLE_LOG,     /* the kernel's and the roles' messages into a bounded log */
    ROLE_KEYS,
    ROLE_CONTROL,
    ROLE_FRONT,
    ROLE_NODE,
    ROLE_RUNTIME,
    ROLE_DNS,
    ROLE_LEASE,
    ROLE_PULL,   /* short-lived, started by runtime */
    ROLE_UNPACK, /* short-lived, started by runtime */
    ROLE_BGP,
    ROLE_FRONT2, /* further fronts: they share front's listening socket */
    ROLE_FRONT3,
    ROLE_FRONT4,
    ROLE_TUNNEL, /* the UDP tunnel between nodes, while it is open */
    ROLE_MDNS, /* announces the API on the LAN */
    ROLE_VIP,  /* has the virtual address while this replica leads */
    ROLE_INGRESS,
    ROLE_RESCUE, /* serves the log and accepts a configuration without the API */
    ROLE_INSTALLER, /* serves the setup page */
    ROLE__COUNT
};

enum { ROLE_FRONTS = 4 };
/* The nth front, from 0 on. */
enum role_id role_front(unsigned n);
bool role_is_front(enum role_id id);

/* Where a role is part of what runs. */
enum {
    ROLE_ON_CONTROL = 1,
    ROLE_ON_NODE = 2,
    ROLE_ON_APPLIANCE = 4,
    ROLE_ON_WORKER = 8, /* a node that has joined a cluster: its certificates come from there */
    ROLE_ON_INSTALLER = 16, /* no supervisor has it at its start: such a role is absent until demanded */
};

enum role_socket { /* bound by init, listening where that applies */
    ROLE_SOCKET_API,     /* TCP 6443 */
    ROLE_SOCKET_KUBELET, /* TCP 10250 */
    ROLE_SOCKET_DNS_UDP, /* at cluster_net_dns */
    ROLE_SOCKET_DNS_TCP,
    ROLE_SOCKET_PEERS, /* TCP 2380: between replicas of the store */
    ROLE_SOCKET_ETCD, /* etcd's API, where keelson.yaml or the command line gives it an address */
    ROLE_SOCKET_CA,  /* no socket: a file in memory, the CA of keelson.yaml (certificate, key) */
    ROLE_SOCKET_PASSPHRASE, /* no socket: a file in memory, the passphrase of backups in keelson.yaml */
    ROLE_SOCKET_DATASTORE, /* no socket: a file in memory, store.etcd of keelson.yaml as JSON, with its key */
    ROLE_SOCKET_TOKEN, /* no socket: a file in memory, the bootstrap token of keelson.yaml or a flag */
    ROLE_SOCKET_BGP_PEERS, /* no socket: a file in memory, bgp.peers of keelson.yaml as JSON, with passwords */
    ROLE_SOCKET_TPM, /* the machine's TPM, opened anew for each start of the role */
    ROLE_SOCKET_DISK_KEY, /* no socket: a file in memory, the key of secret files (port/secret_file.h) */
    ROLE_SOCKET_DIR, /* no socket: the role's own directory below the data directory */
    ROLE_SOCKET_REGISTRIES, /* no socket: a file in memory, registries of keelson.yaml as JSON, with passwords */
    ROLE_SOCKET_OUTBOUND, /* no socket: a file in memory, outbound of keelson.yaml as JSON, with passwords */
    ROLE_SOCKET_PROXY_ENV, /* no socket: a file in memory, the same from the host's HTTP_PROXY and the like */
    ROLE_SOCKET_RESCUE,     /* TCP 10270 */
    ROLE_SOCKET_RESCUE_MEMORY, /* no socket: a file in memory, what an earlier `rescue` process left (rescue/memory.h) */
    ROLE_SOCKET_AUDIT_WEBHOOK, /* no socket: a file in memory, api.audit_webhook of keelson.yaml as JSON */
    ROLE_SOCKET_API_FILTER, /* ROLE_SOCKET_API again, if pods must be admitted to it (init/api_listener.h) */
    ROLE_SOCKET_POD_NAMESPACES, /* no socket: a file in memory that `node` writes for `dns` (dns/holders.h) */
    ROLE_SOCKET_AUTH_WEBHOOKS, /* no socket: a file in memory, api.auth_webhooks of keelson.yaml as JSON */
    ROLE_SOCKET__COUNT
};

/* What the machine must have before a role starts. An ordinary host has all of it at once. */
enum role_need {
    NEED_CONFIG = 1,
    NEED_STATE = 2,
    NEED_CONTAINERS = 4, /* the kernel's modules for them */
    NEED_ADDRESS = 8,
    NEED_DATA = 16,  /* configuration and state, and no backup is left to restore */
    NEED_CALM = 32,  /* the node is Ready or runs a pod, or has had its time for that */
    NEED_ALL = 63,
};

/* Roles stop in stages, each when the one before has ended: a role stops before those that it asks. */
enum role_stage { STOPS_FIRST, STOPS_WITH_NODE, STOPS_WITH_RUNTIME, STOPS_WITH_STORE, STOPS_WITH_KEYS, STOPS_LAST };

struct role_start;

struct role {
    const char *name;
    unsigned on;            /* ROLE_ON_* */
    /* Is there anything for it to do, as this machine is configured? NULL: always. */
    bool (*wanted)(enum role_id id, const struct role_start *start);
    enum role_id asked_by;  /* it runs only while that role demands it (MSG_DEMAND); or ROLE_NONE */
    enum role_socket activated_by; /* not 0: it is started for a connection there, and exits when idle */
    bool listens;           /* may ask for listening sockets (MSG_LISTEN) */
    unsigned needs;         /* enum role_need */
    enum role_stage stops;
    uint32_t links;         /* peers by 1 << role_id; the link exists when either names the other */
    unsigned sockets;       /* 1 << role_socket */
    const char *dir;        /* below the data directory, made with mode 0700 for its user; NULL: none */
    int oom_score_adj;
    uint64_t memory_min_bytes; /* cgroup memory.min; 0: none */
    bool supervised;     /* started and restarted by the supervisor; else init itself or a one-shot child */
};

/* NULL for ROLE_NONE. */
const struct role *role_get(enum role_id id);
enum role_id role_find(const char *name); /* ROLE_NONE when unknown */
/* The other end of a link, whoever of the two names it. */
bool role_linked(enum role_id a, enum role_id b);

#endif
