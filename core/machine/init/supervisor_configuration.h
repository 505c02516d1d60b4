/*
 * The supervisor's part of configuration through the API: it reports events to
 * machine/boot/configuration_trial.h, which decides, and executes its actions.
 *
 * A configuration on trial exists only in memory, so a reboot or a power cut drops it. Confirming
 * it replaces one file atomically. Children parse; the supervisor only holds their results.
 *
 * A change of `kernel:` restarts no process. PID 1 applies it.
 */
#ifndef INIT_SUPERVISOR_CONFIGURATION_H
#define INIT_SUPERVISOR_CONFIGURATION_H

#include "lib/ipc/operation.h"
#include "machine/boot/configuration_trial.h"
#include "machine/config/config.h"

struct supervisor;

/* Beside those of config_put, in the result of a step or an operation that reads a configuration.
 * The first descriptor is that of its sources (machine/config/config_sources.h). */
enum {
    TAG_CONFIG_RESTARTS = TAG_STEP_FIRST + 8, /* roles, by 1 << role_id */
    TAG_CONFIG_TRIAL_S,                       /* 0: the machine must reboot first */
    TAG_CONFIG_PROBLEM, /* why the stored layers are not used, or the trial is not confirmed */
    TAG_CONFIG_REASON,  /* of the latter: a name of kube/machine_api/trial_reason.h */
};

/* problem: NULL, or why the node runs without its stored layers. */
typedef void configuration_loaded_fn(void *ctx, const char *problem);

struct supervisor_configuration {
    struct configuration_trial trial;
    struct config_sections sections; /* of the running settings */
    int running_fd, previous_fd;     /* sources; -1: none */
    struct net_addr etcd_listen;     /* of the socket that is bound */
    bool etcd_listen_is_flag;
    char node_ip[CONFIG_NODE_IP]; /* for a Linux host; on the appliance, `lease` selects */
    bool has_imports; /* keelson.yaml is incomplete: see machine/config/config_import.h */
    struct loop_timer deadline;
    struct loop_task update;
    configuration_loaded_fn *loaded;
};

/* Makes these the settings of processes that start from now on. */
void supervisor_configuration_set(struct supervisor *s, const struct config *config);
/* Takes the sources and the secrets out of the result of the step that read keelson.yaml. */
void supervisor_configuration_take(struct supervisor *s, struct imsg_in *result);
/* Binds store.etcd_listen, unless that is unchanged or does not apply. */
int supervisor_configuration_bind_etcd(struct supervisor *s, const struct net_addr *at,
                                       struct err *err) MUST_CHECK;

/* The running configuration's `kernel:` has been applied. failure: NULL, or what could not be. */
void supervisor_configuration_kernel_done(struct supervisor *s, const char *failure);

/* For the rest of the supervisor. */
/* Puts the imported secrets and the stored layers over keelson.yaml. False: there are none, and
 * `loaded` is not called. Its ctx is the supervisor. */
bool supervisor_configuration_load(struct supervisor *s, configuration_loaded_fn *loaded);
/* A new descriptor of the running sources. */
int supervisor_configuration_sources(const struct supervisor *s, int *ret_fd,
                                     struct err *err) MUST_CHECK;
/* The state of a process or of the firewall has changed. */
void supervisor_configuration_node_changed(struct supervisor *s);
void supervisor_configuration_init(struct supervisor *s);
void supervisor_configuration_done(struct supervisor *s);
/* These two ignore other operations. The first replaces *input_fd with the running sources. Once it
 * has succeeded, the second must follow; it returns the operation's outcome. */
int supervisor_configuration_begin(struct supervisor *s, enum machine_operation operation,
                                   int *input_fd, struct err *err) MUST_CHECK;
int supervisor_configuration_end(struct supervisor *s, enum machine_operation operation, int rc,
                                 struct imsg_in *result, struct err *err) MUST_CHECK;

#endif
