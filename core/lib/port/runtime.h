/*
 * What the kubelet (role `node`, no rights) asks of the role `runtime` (root). Every call is
 * asynchronous: `done` runs once, from the loop, with 0 or -E_* and a message. Calls are executed
 * in order for one pod, side by side for different pods. link/runtime_msg carries them over the
 * link between the two roles; tests use a fake.
 *
 * The runtime remembers pods and containers by reading back its own state directory, so that both
 * roles may restart at any time: after (re)connecting, node calls `state` and goes on from there.
 */
#ifndef PORT_RUNTIME_H
#define PORT_RUNTIME_H

#include <stdbool.h>

#include "lib/base/str.h"
#include "lib/port/deleted_volume.h"
#include "lib/port/tunnel.h"

enum runtime_container_state { RUNTIME_CREATED = 1, RUNTIME_RUNNING, RUNTIME_EXITED };

struct runtime_result {
    int rc;
    const char *message; /* never NULL */
};
typedef void runtime_done_fn(void *ctx, const struct runtime_result *r);

enum { RUNTIME_MAX_ADDRS = 4 };
struct runtime_pod {
    const char *uid, *namespace, *name, *hostname;
    /* cgroup below /kubepods, as upstream lays it out with cgroupfs: "pod<uid>",
     * "burstable/pod<uid>", "besteffort/pod<uid>" */
    const char *cgroup;
    /* Empty, or CNI's capability arguments ("bandwidth" ...) and "networks": [{"name", "ip"}]. */
    struct str network_json;
    bool host_network, host_pid, host_ipc;
    bool own_users; /* a user namespace; never with one of the three */
    const char *external_runtime; /* a name in pods.external_runtimes; NULL or "": the built-in one */
    struct net_addr addrs[RUNTIME_MAX_ADDRS]; /* of eth0; none with host_network */
    size_t addr_count;
    const char *const *sysctls; /* "net.core.somaxconn=128", NULL-terminated, or NULL */
    struct str resources_json;  /* of its cgroup, as the OCI's linux.resources; or empty */
};

struct runtime_container {
    const char *pod_uid;
    const char *id;   /* 64 hex digits, chosen by node */
    const char *name; /* container name within the pod */
    uint32_t attempt;
    const char *image_id; /* "sha256:..." config digest: its layers become the root */
    bool read_only_root;
    /* OCI runtime specification, config.json without root.path: process, mounts, linux.resources ...
     * The runtime resolves the sources of bind mounts. Their paths have no "//", "." or ".." of their own.
     *   volume:<name>[/<sub>]      a volume of this pod
     *   files:<name>/<sub>         the same for RUNTIME_VOLUME_FILES and _FILES_MEMORY
     *   existing:<path>[//<sub>]   an absolute path of the node
     *   host:<path>[//<sub>]       the same, but it becomes a directory if it is missing
     *   device:<path>              a block device: a device node instead of a mount
     *   pod:<hosts|hostname|resolv.conf|shm|termination/<container>>
     *   image-volume:<name>        a directory that lives as long as the container and begins as what its image has there
     * A missing <sub> becomes a directory. container_create fails with -E_FORBIDDEN for one that cannot be used. */
    struct str oci_spec_json;
    const char *log_path; /* below the log directory: "<ns>_<pod>_<uid>/<container>/<attempt>.log" */
    bool tty, stdin_open, stdin_once;
};

/* An exec or attach session: descriptors pass to the callee's caller. -1 where there is none. */
struct runtime_streams {
    uint64_t session;
    int in, out, error; /* tty: in and out are the same pty master (dup'ed) */
};
#define RUNTIME_ALL_SESSIONS 0
struct runtime_exec {
    const char *container_id;
    const char *const *args; /* NULL-terminated; NULL for attach */
    bool tty, in, out, error;
    bool kill_on_close;   /* exec: if it still runs when its session is closed, its process group is killed */
    bool no_early_output; /* attach: without what a stdinOnce container wrote before its first client came */
};
typedef void runtime_streams_fn(void *ctx, const struct runtime_result *r, const struct runtime_streams *s);

/* Files of a configMap, secret, projected or downwardAPI volume, replaced atomically. */
struct runtime_file {
    const char *path; /* relative, checked: no "..", not absolute */
    struct str content;
    uint32_t mode, uid;
};
/* PATH: a directory of the machine that outlives the pod. Its mounts have the source "existing:<path>". pod_uid may
 * be "": nobody uses it, but its size is another one now. */
enum runtime_volume_kind {
    RUNTIME_VOLUME_FILES,
    RUNTIME_VOLUME_EMPTY_DIR,
    RUNTIME_VOLUME_EMPTY_DIR_MEMORY,
    RUNTIME_VOLUME_FILES_MEMORY, /* as FILES, but they never reach a disk */
    RUNTIME_VOLUME_HUGE_PAGES,   /* size_limit_bytes: of one page */
    RUNTIME_VOLUME_IMAGE,        /* path: the image's id */
    RUNTIME_VOLUME_PATH,
    RUNTIME_VOLUME_DEVICE /* path must be a block device. It is shown as a link below volumeDevices. */
};
/* For the directory of a claim. With either, one that is created is encrypted. */
enum runtime_encryption {
    RUNTIME_ENCRYPT_IF_NEW = 1,
    RUNTIME_ENCRYPT_REQUIRED, /* an existing one in clear text is refused */
};
struct runtime_volume {
    const char *pod_uid, *name;
    enum runtime_volume_kind kind;
    /* For tools: it is shown at RUNTIME_KUBELET_DIR/pods/<uid>/volumes/<shown_as>, which is "<plugin>/<name>".
     * NULL or "": it is not shown. */
    const char *shown_as;
    bool exists; /* it is in use and stays as it is: it is only shown */
    int64_t size_limit_bytes;
    int64_t fs_group; /* -1: none */
    const char *path; /* RUNTIME_VOLUME_PATH: absolute; "" for others */
    const char *claim; /* "NAMESPACE/NAME", to record on a directory for claims; or NULL or "" */
    bool make;        /* it is made when missing: only below DATA/volumes, or on a data disk */
    bool group_once;  /* fs_group is not given again to a directory whose root has it */
    enum runtime_encryption encryption; /* or 0 */
    const struct runtime_file *files; /* RUNTIME_VOLUME_FILES: also called again to update */
    size_t file_count;
};

struct runtime_pull {
    const char *image; /* as the pod spells it: "registry:5000/repo/name:tag", "nginx", "...@sha256:..." */
    struct str auth_json; /* {"username","password"} / {"auth"} / {"identitytoken"}, or empty */
    /* {"ca": PEM, "urls": [...]}: nodes that are asked for layers first. Unless it is empty, layers are kept for
     * layer_open. */
    struct str neighbors_json;
    int64_t max_bytes; /* of its layers as served; a larger image is not downloaded (-E_TOO_LARGE). 0: any */
    /* NULL-terminated; NULL or empty unless the pull is for a pod. One is added to the image's pull_records: [N] if
     * the Nth login of auth_json was accepted, counting from 1. Otherwise, or if there is no [N], it is [0]. */
    const char *const *records;
    struct str namespace; /* whose share of the pulls it uses; empty unless it is for a pod */
};
struct runtime_image {
    const char *id;         /* "sha256:<config digest>" */
    const char *repo_digest; /* "registry/repo@sha256:<manifest digest>" or "" */
    const char *const *names; /* NULL-terminated */
    int64_t size_bytes;
    struct str config_json; /* the image configuration; parsed by node only */
    const char *const *pull_records; /* NULL-terminated; not in lists */
    bool pulled_for_pod;             /* that is how it came here, and it was never loaded; not in lists */
    bool pinned;                     /* it was loaded from an archive and has a name */
};
typedef void runtime_image_fn(void *ctx, const struct runtime_result *r, const struct runtime_image *image);

struct runtime_usage { /* of one container or pod; -1: unknown */
    int64_t cpu_ns, memory_bytes, working_set_bytes;
    int64_t fs_bytes, inodes; /* writable layers of running containers, logs, and of a pod its volumes on the disk; inodes < 0: a lower bound */
    int64_t threads;
};
#define RUNTIME_USAGE_NO_DISK ":processes"
#define RUNTIME_USAGE_UNKNOWN ((struct runtime_usage){-1, -1, -1, -1, -1, -1})
struct runtime_room { /* of the file system, or the bounded tree, that a directory lies in */
    int64_t size_bytes, free_bytes, available_bytes, inodes, inodes_free;
};
typedef void runtime_room_fn(void *ctx, const struct runtime_result *r, const struct runtime_room *room);
typedef void runtime_usage_fn(void *ctx, const struct runtime_result *r, const struct runtime_usage *u);

struct runtime_exit {
    int code;       /* 128 + signal when signalled */
    int signal;     /* 0: exited */
    bool oom;
    bool earlier_sandbox; /* only from `state`: the pod has been created again since it ran */
    uint8_t stop_reason;  /* only from `state`, also while it runs: see container_kill */
    int64_t started_ns, finished_ns; /* real time */
};

/* What `state` reports: called once for each pod and container, then done. Of one that runs, `exit` may tell
 * started_ns. */
struct runtime_state_fns {
    void (*pod)(void *ctx, const char *uid, const char *namespace, const char *name,
                const struct net_addr *addrs, size_t addr_count, bool alive);
    void (*container)(void *ctx, const char *pod_uid, const char *id, const char *name,
                      uint32_t attempt, const char *image_id, enum runtime_container_state state,
                      const struct runtime_exit *exit);
};

enum runtime_network_part { /* bits; each is restored by a call with the whole state */
    RUNTIME_NETWORK_BRIDGE = 1,   /* network_setup */
    RUNTIME_NETWORK_SERVICES = 2, /* rules_apply */
    RUNTIME_NETWORK_POLICIES = 4, /* policy_apply */
    RUNTIME_NETWORK_ROUTES = 8,   /* routes_apply */
    RUNTIME_NETWORK_ALL = 15
};

/* Events that come unasked. */
struct runtime_events {
    void (*container_exited)(void *ctx, const char *pod_uid, const char *id, const struct runtime_exit *e);
    void (*pod_died)(void *ctx, const char *pod_uid); /* its shim is gone: all containers ended */
    /* Also ends an attach, with code 0 if all output has been written to its descriptors. */
    void (*exec_exited)(void *ctx, uint64_t session, const struct runtime_exit *e);
    void (*connected)(void *ctx); /* the runtime (re)started: call state */
    /* Both may be NULL. Another program has changed these parts in the kernel. */
    void (*network_changed)(void *ctx, unsigned parts);
    /* How the host's firewall blocks pod traffic, and the remedy; "": it does not. */
    void (*firewall_checked)(void *ctx, const char *problem);
    /* The findings of port/host_feature.h: before each response to `state`, and when they change. May be NULL. */
    void (*host_checked)(void *ctx, const char *findings);
};

/* The kernel has rejected this element of a table, and taken the others. Called before `done`. */
typedef void runtime_rejected_fn(void *ctx, size_t index, const char *reason);

struct disk_space;
typedef void runtime_disk_space_fn(void *ctx, const struct runtime_result *r, const struct disk_space *space);

struct check_socket;
struct disk_space_request;
struct policy_table;
struct replica_call;
struct rules_table;
struct volume_copy_call;
struct volume_dir_call;

struct runtime_network {
    struct net_prefix pods;    /* this node's; the bridge has its first address */
    struct net_prefix cluster; /* all nodes' pods, among whom nothing is masqueraded; family 0: none but these */
    struct net_addr dns;       /* service DNS address on lo; family 0: none */
    bool dns_disabled;         /* that address is removed instead */
};

struct runtime_route { /* to another node's pods */
    struct tunnel_end peer;
    enum tunnel_kind kind;
    bool gone;
    struct tunnel_key former_key; /* forgotten first, with its session */
    bool unless_met;              /* but not if a handshake with that key has come about */
    bool standby, tunneled[2];    /* of TUNNEL_AUTO: see node/network/fallback.h */
};
struct runtime_routes {
    const struct runtime_route *at;
    size_t count;
    bool partial; /* changes, in this order; routes and tunnels that are not named stay */
    struct tunnel_end self;
    struct net_prefix cluster[2]; /* all nodes' pods */
    unsigned open;                /* bits by kind: tunnels that take packets, with a route or without */
    unsigned guarded;             /* those that any node has open; 0: this one is alone */
    bool refilter;                /* `guarded` may have changed */
    bool encrypt;                 /* WireGuard or nothing */
    uint16_t udp_port;
    /* The answer's message is the public key to announce, in base64; with turn_key a new one, which is
     * used from when it is self.key. */
    bool tell_key, turn_key;
    /* Routes from BGP, which are kept apart from the others. Only `at`, `count` and `partial` count, and of a
     * route `gone`, its one range, and as the next hop its address of that family. */
    bool learned;
};

/* What only root can open of plug-ins and tools. The descriptor comes in streams->out. */
enum runtime_plugin_file {
    RUNTIME_LISTEN_DEVICE_PLUGINS, /* the plug-ins' own sockets are removed: so they know to register again */
    RUNTIME_LISTEN_POD_RESOURCES,
    RUNTIME_LISTEN_CRI,
    RUNTIME_PLUGINS_WATCH,  /* has something to read, of no meaning, when plugins_registry has changed */
    RUNTIME_PLUGINS_LIST,   /* a file of fields (base/field.h): each socket's path there, then its identity */
    RUNTIME_PLUGIN_CONNECT, /* name: the path of a socket below RUNTIME_KUBELET_DIR */
    RUNTIME_CDI_SPECS,      /* a file of fields: each one's path, then its content; later ones win */
    RUNTIME_PROVIDER_RUN,   /* name: a credential provider of keelson.yaml; a file of what it answered to input */
    /* name: a container's id or a pod's uid; a file of JSON: "pid", and of a container "runtimeSpec" with
     * the machine's paths */
    RUNTIME_INSPECT,
    /* input: a field for each path on the host. A file with a field for each of them, in order: empty unless the path
     * is a directory, else a JSON array of the device nodes below it, as CDI deviceNodes with a relative "path" and
     * their owner in "hostUid" and "hostGid" */
    RUNTIME_DEVICE_DIRECTORIES,
};
#define RUNTIME_KUBELET_DIR "/var/lib/kubelet"
/* With CNI, the message of network_setup has lines "UID FAILED-CHECK". With this for a UID, a line is about the node. */
#define RUNTIME_NODE_WARNING "-"

struct runtime_ops {
    void (*listen)(void *self, const struct runtime_events *events, void *ctx);
    void (*state)(void *self, const struct runtime_state_fns *fns, runtime_done_fn *done, void *ctx);

    /* The answer's message has a line for each address that CNI plug-ins gave, and one in words for each further link. */
    void (*pod_create)(void *self, const struct runtime_pod *p, runtime_done_fn *done, void *ctx);
    /* Ends processes, network and cgroup and forgets the addresses; logs and exit codes stay. -E_AGAIN while
     * somebody is attached. Idempotent. */
    void (*pod_stop)(void *self, const char *uid, runtime_done_fn *done, void *ctx);
    /* Kills what is left, unmounts, removes network, cgroup, volumes, state. Idempotent. */
    void (*pod_remove)(void *self, const char *uid, runtime_done_fn *done, void *ctx);
    /* "hosts", "hostname", "resolv.conf" of the pod: bind-mounted from the pod's directory. */
    void (*pod_file)(void *self, const char *uid, const char *name, struct str content,
                     runtime_done_fn *done, void *ctx);

    void (*container_create)(void *self, const struct runtime_container *c, runtime_done_fn *done, void *ctx);
    /* The message of a success is the LinuxContainerUser as JSON, or "" if that is unknown. */
    void (*container_start)(void *self, const char *id, runtime_done_fn *done, void *ctx);
    /* With a pod's uid all of it is killed, whatever the signal, and pod_died follows.
     * A stop_reason other than 0 is first stored with the container. Signal 0 does only that. */
    void (*container_kill)(void *self, const char *id, int signal, uint8_t stop_reason, runtime_done_fn *done, void *ctx);
    void (*container_remove)(void *self, const char *id, runtime_done_fn *done, void *ctx);
    /* id may be a pod's uid, for its cgroup, or "/", "/burstable", "/besteffort" for those above the pods.
     * -E_BUSY: a lower memory limit than what is in use. */
    void (*container_update)(void *self, const char *id, struct str linux_resources_json,
                             runtime_done_fn *done, void *ctx);
    void (*exec)(void *self, const struct runtime_exec *e, runtime_streams_fn *done, void *ctx);
    void (*attach)(void *self, const struct runtime_exec *e, runtime_streams_fn *done, void *ctx);
    void (*resize)(void *self, uint64_t session, uint16_t columns, uint16_t rows);
    /* Due for each session, also after exec_exited. An exec's further output is discarded; its terminal is hung up. */
    void (*session_close)(void *self, uint64_t session);
    /* Connects inside the pod's network namespace to 127.0.0.1 (then ::1): port-forward. With an external runtime,
     * which may have its own network stack, then from the node to the pod's address. */
    void (*dial)(void *self, const char *pod_uid, uint16_t port, runtime_streams_fn *done, void *ctx);
    /* An open log file, read-only, in streams->out. */
    void (*log_open)(void *self, const char *log_path, runtime_streams_fn *done, void *ctx);
    void (*log_rotate)(void *self, const char *container_id, runtime_done_fn *done, void *ctx);
    /* The termination message file of a container (at most 4 KiB; 12 KiB for all) in out. */
    void (*termination_open)(void *self, const char *container_id, runtime_streams_fn *done, void *ctx);

    void (*volume_set)(void *self, const struct runtime_volume *v, runtime_done_fn *done, void *ctx);
    /* A regular file, "<uid>/<volume>/<path>", as a copy in streams->out; at most 1 MiB. Links stay within the
     * volume. */
    void (*volume_open)(void *self, const char *path, runtime_streams_fn *done, void *ctx);
    /* Of a directory that a volume is (RUNTIME_VOLUME_PATH), by its path. */
    void (*volume_room)(void *self, const char *path, runtime_room_fn *done, void *ctx);
    /* Removes DATA/volumes/<name> with all that is in it, or, by its path, a volume on a data disk
     * (data_disk.h). 0 also when there is none, unless that disk is absent. */
    void (*volume_remove)(void *self, const char *name, runtime_done_fn *done, void *ctx);
    /* hostPath check of type: "", Directory, DirectoryOrCreate, File, FileOrCreate, Socket,
     * CharDevice, BlockDevice. make_parents: FileOrCreate also creates the file's directories. */
    void (*host_path)(void *self, const char *path, const char *type, bool make_parents, runtime_done_fn *done, void *ctx);

    void (*image_pull)(void *self, const struct runtime_pull *p, runtime_image_fn *done, void *ctx);
    void (*image_get)(void *self, const char *image, runtime_image_fn *done, void *ctx); /* -E_NOT_FOUND */
    void (*image_list)(void *self, runtime_image_fn *each, runtime_done_fn *done, void *ctx);
    void (*image_remove)(void *self, const char *id, runtime_done_fn *done, void *ctx);
    /* Takes the archive from the descriptor, which becomes the callee's (OCI or docker archive, plain
     * or gzip). */
    void (*image_load)(void *self, int fd, runtime_image_fn *done, void *ctx);

    /* In streams->out, a layer that was kept as its registry served it: "<registry>/<repository>@<diff id>".
     * -E_NOT_FOUND unless an image that was pulled from this repository has it. */
    void (*layer_open)(void *self, const char *name, runtime_streams_fn *done, void *ctx);
    /* NULL in a runtime without plug-ins. */
    void (*plugin_open)(void *self, enum runtime_plugin_file what, const char *name, struct str input,
                        runtime_streams_fn *done, void *ctx);

    /* of: a container's id, a pod's uid, "<uid>/<volume>" (the disk alone) or "<uid>" RUNTIME_USAGE_NO_DISK.
     * The last waits for no walk of directories. Or the path of a volume in DATA/volumes (the disk alone). */
    void (*usage)(void *self, const char *of, runtime_usage_fn *done, void *ctx);
    /* `out` is a file of JSON: {"groups": [the machine, all pods, each class of them], "pods": {UID: {…,
     * "containers": {ID: {…}}}}}. Each has its cgroup's path as "id" and its files by the parts of their names
     * (cpu.stat.usage_usec; "max" is 0). Machine and pods have "links", the rows of /proc/net/dev. With disks,
     * "rootfs", "logs", "volumesOnDisk" and each of "volumes" have "bytes" and "inodes". "groups" ends with the
     * cgroups of the kubelet and the runtime, if they exist, which have upstream's name as "systemContainer". */
    void (*counters)(void *self, bool disks, runtime_streams_fn *done, void *ctx);
    /* Replaces or changes the service rules (port/rules.h) in one transaction. A whole table is applied without the
     * services that the kernel rejects; a change may fail because of one. */
    void (*rules_apply)(void *self, const struct rules_table *t, runtime_rejected_fn *rejected, runtime_done_fn *done,
                        void *ctx);
    /* Bridge, forwarding, masquerade, for one family; with CNI, the plug-ins' STATUS. Idempotent. */
    void (*network_setup)(void *self, const struct runtime_network *n, runtime_done_fn *done, void *ctx);
    /* Replaces or changes the routes to other nodes' pods. Those whose node cannot be reached are
     * left out, and the answer is -E_UNAVAILABLE with what they are. */
    void (*routes_apply)(void *self, const struct runtime_routes *routes, runtime_done_fn *done, void *ctx);
    /* Replaces or changes the network policies (port/policy.h). In a whole table, a policy that the kernel rejects
     * isolates its pods and allows nothing; the index is that of its first entry. */
    void (*policy_apply)(void *self, const struct policy_table *t, runtime_rejected_fn *rejected, runtime_done_fn *done,
                         void *ctx);
    /* In streams->out, a socket on a link of the node for the frames of wire/announcer.h. */
    void (*announcer_open)(void *self, const char *link, runtime_streams_fn *done, void *ctx);
    /* See port/volume_dir.h. streams->out is -1 unless the action says otherwise. */
    void (*volume_dir)(void *self, const struct volume_dir_call *call, runtime_streams_fn *done, void *ctx);
    /* See port/volume_copy_call.h. */
    void (*volume_copy)(void *self, const struct volume_copy_call *call, runtime_done_fn *done, void *ctx);
    /* See port/disk_space.h. */
    void (*disk_space)(void *self, const struct disk_space_request *request, runtime_disk_space_fn *done, void *ctx);
    /* See port/deleted_volume.h. */
    void (*deleted_volume)(void *self, enum deleted_volume_action action, const char *path, struct str record,
                           runtime_streams_fn *done, void *ctx);
    /* See port/replica.h. streams->out is -1 unless the action says otherwise. */
    void (*replica)(void *self, const struct replica_call *call, runtime_streams_fn *done, void *ctx);
    /* See port/check_socket.h; both are NULL in a runtime without a network. Gives the check namespace these addresses
     * (IPv4, and IPv6 or family 0) and a new pod's MTU, which is the message of a success. Idempotent. */
    void (*check_attach)(void *self, const struct net_addr addrs[2], runtime_done_fn *done, void *ctx);
    /* A connected, non-blocking socket in streams->out; -1 if there is no route. */
    void (*check_socket)(void *self, const struct check_socket *request, runtime_streams_fn *done, void *ctx);
};

struct runtime {
    const struct runtime_ops *ops;
    void *self;
};

#endif
