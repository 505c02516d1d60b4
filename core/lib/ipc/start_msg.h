/*
 * What the supervisor tells a role over its control socket (descriptor 3), and what a role answers.
 *
 * Order: SOCKET and LINK messages for what is there already, then START. Later LINK (a peer has
 * restarted: the old end is dead), ADDRS (the machine's addresses changed), STOP.
 * Nothing here allocates.
 */
#ifndef LINK_START_MSG_H
#define LINK_START_MSG_H

#include "lib/ipc/cluster_net.h"
#include "lib/ipc/imsg.h"
#include "lib/ipc/role.h"
#include "lib/port/net.h"

enum start_msg_type {
    /* supervisor -> role */
    MSG_START = 1, /* struct role_start */
    MSG_LINK,      /* PEER, descriptor */
    MSG_SOCKET,    /* SOCKET, descriptor */
    MSG_ADDRS,     /* struct machine_net */
    MSG_STOP,
    MSG_DELIVERED, /* keys: admin.kubeconfig is where it belongs */
    /* role -> supervisor */
    MSG_READY,  /* it does its work now */
    MSG_STATUS, /* TEXT: one line for the console; empty: all is well */
    MSG_CA,     /* keys: TEXT: fingerprint of the cluster's CA; descriptor: admin.kubeconfig if it is
                   to be left where the administrator finds it */
    MSG_LEASE,  /* lease: struct machine_net: what it has configured */
    MSG_CLOCK,  /* lease: an NTP sample (wire/ntp_client.h): VALUE base_ns, ERROR_NS, POLL_S, CLOCK_STEP, TEXT: its server */
    MSG_REACHED, /* node: VALUE: 0 the node is Ready, 1 its first pod runs; each once */
    MSG_SHUTDOWN, /* node: VALUE: the milliseconds of its graceful shutdown's stages; 0: none is configured, or it
                     has finished. To it: the machine is going down; VALUE: 1 gracefully */
    MSG_DONE,   /* setup: the step's result: VALUE 0 or E_*, TEXT, STEP fields */
    MSG_DEMAND, /* PEER: a role whose `asked_by` the sender is; VALUE: 1 it is to run, 0 to stop */
    MSG_LISTEN, /* LISTEN: an address, of UDP with FLAGS. Answered alike, with the descriptor or with TEXT: why not */
    MSG_NETWORK_NOTICE, /* lease: TEXT: problems, for the console; empty: none */
    MSG_TIME_NOTICE,    /* likewise */
    MSG_CLOCK_FLOOR,    /* VALUE: the start of the cluster CA's validity, in seconds since 1970 */
    MSG_STATE_DIR,      /* to lease, which may start before the state is mounted: descriptor: its directory */
    MSG_OPERATION,      /* both ways: see operation.h */
    MSG_RESCUE,         /* rescue: for the console, TEXT: how to connect, VALUE: the page's code, FLAGS: the fingerprint; or ROLE_SOCKET_RESCUE_MEMORY */
    MSG_FORMAT,         /* VALUE: from control, the cluster's stored format. To a role, the node's, which has
                           risen; descriptor: ROLE_SOCKET_DISK_KEY, if it gets one */
    MSG_REPORT,         /* both ways: see machine_report.h */
    MSG_RECOVERY,       /* to keys: descriptor: the owner's recovery.pub. From it: TEXT: why it was refused; empty: certified */
    MSG_REMOVED,        /* control: the cluster has removed its member of the datastore */
    MSG_CLUSTER,        /* control, or node without one: CLUSTER: the cluster's struct cluster_net, packed */
    MSG_CLUSTER_NOTICE, /* node: TEXT: how it does not fit them, for the console; empty: it does */
    MSG_SETUP_PAGE,     /* installer: TEXT: lines for the console, which say how to log in */
    MSG_INSTALL,        /* installer: SETTINGS: install of keelson.yaml as JSON; descriptors: that file, and perhaps a
                           backup. To it, at the end: TEXT: why it has failed; empty: it is installed */
    MSG_PING,           /* to a role, whose loop sends it back */
    MSG_NODE_NAME,      /* to lease, which may start with a provisional one: NODE_NAME */
};

enum { MACHINE_MAX_ADDRS = 16, MACHINE_MAX_RESOLVERS = 4, MACHINE_SEARCH = 2048 };
enum { RESCUE_NOTICE_BYTES = 256 };
enum { START_NAME = 64, START_PATH = 256, START_ENDPOINT = 280, START_SETTINGS = 32768 };

/* How the machine stands in the network. */
struct machine_net {
    struct net_addr addrs[MACHINE_MAX_ADDRS]; /* see address/address.h; first is primary */
    size_t addr_count;
    size_t secondary_count; /* the last of them, which are not in the Node */
    struct net_addr resolvers[MACHINE_MAX_RESOLVERS];
    size_t resolver_count;
    char search[MACHINE_SEARCH]; /* domains, space-separated */
    char host_name[START_NAME];  /* DHCP option 12: its first label, in lower case, a valid DNS label; or "" */
};

enum { CONFIG_PASSPHRASE = 256, CONFIG_DATASTORE = 32768, CONFIG_REGISTRIES = 8192, CONFIG_BGP_PEERS = 8192 }; /* of those sockets' files */

/* What the supervisor needs of `network:`. Roles read the rest from their settings. */
enum { CONFIG_INTERFACE = 16 };
struct config_network {
    bool mdns_off; /* a control-plane node does not announce itself */
    bool dns_off;  /* `disable` names cluster DNS */
    struct net_addr virtual_addr; /* of whichever control-plane node leads; family 0: none */
};

/* How this machine becomes part of a cluster that there is already. The token is not here: it goes as
 * ROLE_SOCKET_TOKEN to those who need it. */
enum join_role { JOIN_NONE, JOIN_WORKER, JOIN_CONTROL_PLANE };
enum { JOIN_ENDPOINTS = 8, START_JOIN_ENDPOINTS = 1024, JOIN_CA_HASH = 72, JOIN_TOKEN = 24 };
struct start_join {
    enum join_role role;
    char endpoints[START_JOIN_ENDPOINTS]; /* HOST:PORT, at most JOIN_ENDPOINTS of them, by commas; "": they
                                             are looked for on the LAN (discover.h) */
    char ca_hash[JOIN_CA_HASH];           /* "sha256:" and 64 lower-case hexadecimal digits, or "" */
};

struct role_start {
    char node_name[START_NAME];
    char data_dir[START_PATH];
    char endpoint[START_ENDPOINT]; /* HOST:PORT that clients outside use; "" none */
    struct net_addr listen;        /* of the API */
    struct net_addr peers;         /* of the replicas' port; family 0: none */
    struct net_addr api;           /* where this machine's clients reach it */
    bool appliance;                /* PID 1 of its own machine, or a process among others */
    bool root;                     /* started with all rights (the role may have dropped them) */
    bool with_node, with_control;  /* which roles run here */
    bool web_console;              /* api.web_console */
    uint64_t restarts;             /* of this role, since the supervisor started */
    struct machine_net net;
    struct config_network network;
    struct start_join join;
    struct cluster_net cluster; /* constant: with other values the role is restarted */
    bool cluster_known;         /* the node has learned them; else they are keelson.yaml's, or the defaults */
    /* Of the node's own files (init/supervisor_state.h): it can only roll back to a release that reads it. */
    uint64_t stored_format;
    uint64_t fronts;            /* how many of them run */
    uint64_t store_quota_bytes; /* store_options.quota_bytes */
    char settings[START_SETTINGS]; /* keelson.yaml without its secrets, as JSON; see role_env.settings */
};

void start_msg_put(struct imsg_out *m, const struct role_start *s);
int start_msg_get(const struct imsg_in *m, struct role_start *ret_start) MUST_CHECK;
void start_join_put(struct imsg_out *m, const struct start_join *j);
bool start_join_get(const struct imsg_in *m, struct start_join *j);
void config_network_put(struct imsg_out *m, const struct config_network *n);
int config_network_get(const struct imsg_in *m, struct config_network *ret_network) MUST_CHECK;
void start_cluster_put(struct imsg_out *m, const struct cluster_net *c);
bool start_cluster_get(const struct imsg_in *m, struct cluster_net *ret_cluster); /* absent: the defaults */
bool machine_net_equal(const struct machine_net *a, const struct machine_net *b); /* but for host_name */
void machine_net_put(struct imsg_out *m, const struct machine_net *n);
int machine_net_get(const struct imsg_in *m, struct machine_net *ret_net) MUST_CHECK;

enum { /* field tags */
    TAG_PEER = 1,
    TAG_SOCKET,
    TAG_TEXT,
    TAG_VALUE,
    TAG_NODE_NAME,
    TAG_DATA_DIR,
    TAG_ENDPOINT,
    TAG_LISTEN,
    TAG_PEERS,
    TAG_API,
    TAG_FLAGS,
    TAG_RESTARTS,
    TAG_SETTINGS,
    TAG_ADDR,
    TAG_RESOLVER,
    TAG_SEARCH,
    TAG_JOIN_ROLE,
    TAG_JOIN_ENDPOINTS,
    TAG_JOIN_CA_HASH,
    TAG_QUOTA,
    TAG_FRONTS,
    TAG_MDNS_OFF,
    TAG_DNS_OFF,
    TAG_VIRTUAL,
    TAG_HOST_NAME,
    TAG_ERROR_NS,
    TAG_POLL_S,
    TAG_CLOCK_STEP,
    TAG_STORED_FORMAT,
    TAG_DISK_KEY, /* to setup: the last descriptor is the disk key */
    TAG_OPERATION_FILES, /* setup: how many of the last descriptors are for the operation's caller */
    TAG_CLUSTER,
    TAG_SECONDARY_ADDRS,
    TAG_STEP_FIRST = 64, /* and above: each setup step's own */
};

void start_msg_put_addr(struct imsg_out *m, uint8_t tag, const struct net_addr *a);
bool start_msg_get_addr(struct str bytes, struct net_addr *ret_addr);

#endif
