/*
 * The machine agent, in the `node` process. It creates this node's NodeMachine, brings the machine
 * to what its spec says, and reports in its status. Each subject is a part with a file of its own.
 *
 * Parts are level-triggered: `node` can restart, and the machine can lose power, at any time, so
 * whatever must be remembered is in the object or on disk. The agent starts once the node is Ready
 * or has had its time for that, so it does not delay the boot.
 */
#ifndef MACHINE_AGENT_H
#define MACHINE_AGENT_H

#include "kube/client/cache.h"
#include "lib/port/machine_operation.h"
#include "lib/port/machine_report.h"
#include "lib/port/net.h"
#include "lib/port/runtime.h"
#include "lib/port/shutdown.h"

struct machine_agent;

struct machine_agent_options {
    struct loop *loop;
    struct net net;
    struct client *client; /* the kubelet's, system:node:NAME; NULL until machine_agent_connect */
    struct runtime *runtime;
    struct machine_operations operations;
    const struct json *settings; /* role_env.settings */
    const char *node_name;
    const char *version; /* of this build */
    const char *boot_id;
    const char *kernel_release, *kernel_version; /* as uname has them; or NULL */
    const char *data_dir;
    bool appliance;
    bool control_plane;
    bool joined; /* the configuration has `join` */
    int dir_fd;  /* the directory of the `node` process */
    /* Starts to terminate the pods, as for a shutdown; true once that is done, which wakes the
     * agent. See node_terminate_pods of node.h. */
    bool (*terminate_pods)(void *ctx, bool hurry, struct err *waiting);
    /* node_suspend_pods of node.h; needs a client. */
    enum suspend_progress (*suspend_pods)(void *ctx, struct suspend_request request,
                                          struct err *waiting);
    void (*restart)(void *ctx);          /* this process, which undoes terminate_pods */
    bool (*is_shutting_down)(void *ctx); /* needs a client; or NULL */
    void (*event)(void *ctx, bool warning, const char *reason, const char *message);
    /* These need a client. The first three are node_hold_image and node_probe_pod_* of node.h. */
    void (*hold_image)(void *ctx, const char *image_id);
    int (*probe_pod_start)(void *ctx, struct err *err);
    void (*probe_pod_stop)(void *ctx);
    void (*announce_revocations)(void *ctx,
                                 bool announced);      /* node_revocations_announce; or NULL */
    int (*check_reported)(void *ctx, struct err *err); /* node/kubelet/status/reported.h; or NULL */
    /* node_check_path of node.h; or NULL. */
    int (*check_path)(void *ctx, const char *name, int64_t since_ms, struct err *err);
    /* A client of this control plane node's own API server alone. NULL: out of memory. */
    struct client *(*local_client)(void *ctx);
    void (*show_health)(void *ctx, const char *line); /* on the node's screen; or NULL */
    void *ctx;
};

/* All functions but start may be NULL. */
struct machine_part {
    const char *name;
    /* Called before the API has responded, which it may never do. There may be no client yet. */
    int (*start)(struct machine_agent *agent, void **ret_self);
    /* machine: the NodeMachine; node: the Node. Both are valid during the call. Called once both
     * are known, when either changes, and after machine_agent_wake. */
    void (*sync)(void *self, const struct json *machine, const struct json *node);
    /* Called instead of sync while the API says that there is no such Node. */
    void (*node_missing)(void *self);
    /* Called soon after start, and when the report changes. */
    void (*report)(void *self, const struct machine_report *report);
    void (*keys_changed)(void *self); /* see machine_agent_keys_changed */
    /* See machine_agent_request_power. Only one part has it. */
    int (*request_power)(void *self, bool reboot, bool force, struct err *err);
    void (*stop)(void *self);
};

/* What the options point to must outlive the agent. */
int machine_agent_new(const struct machine_agent_options *options,
                      struct machine_agent **ret_agent) MUST_CHECK;
void machine_agent_free(struct machine_agent *agent); /* accepts NULL */
/* The kubelet has started, which takes certificates and an address. self: the cache of its Node.
 * Both must outlive the agent. */
int machine_agent_connect(struct machine_agent *agent, struct client *client,
                          struct cache *self) MUST_CHECK;

void machine_agent_report(struct machine_agent *agent, const struct machine_report *report);
/* Someone else may have stored or removed a key on the node's disk. */
void machine_agent_keys_changed(struct machine_agent *agent);
/* Begins a reboot or shutdown that the API server could not store. */
int machine_agent_request_power(struct machine_agent *agent, bool reboot, bool force,
                                struct err *err) MUST_CHECK;

/* For parts. */
const struct machine_agent_options *machine_agent_options(const struct machine_agent *agent);
/* Calls sync of all parts again, in at most delay_ms. Only the earliest request is kept, so each
 * sync must request its own again. */
void machine_agent_wake(struct machine_agent *agent, int64_t delay_ms);
/* Replaces one member of the status with a copy of value; NULL removes it. The agent writes it
 * until the API has it, and not at all if it is unchanged. Members that no part has set since the
 * start are left as they are. */
void machine_agent_set_status(struct machine_agent *agent, const char *member,
                              const struct json *value);
/* What a part of this process has set, in the arena; or NULL. The API's may be of another boot. */
struct json *machine_agent_get_status(struct machine_agent *agent, struct arena *a,
                                      const char *member);
/* Logs the message and, once the kubelet has started, records it as an event on the Node. */
void machine_agent_event(struct machine_agent *agent, bool warning, const char *reason,
                         const char *fmt, ...) PRINTF_LIKE(4, 5);

#endif
