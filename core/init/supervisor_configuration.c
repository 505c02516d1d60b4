/* See supervisor_configuration.h. */
#include <fcntl.h>
#include <unistd.h>

#include "base/log.h"
#include "base/str_buffer.h"
#include "config/config_sources.h"
#include "init/machine.h"
#include "init/supervisor_int.h"
#include "port/file.h"

enum {
    POLL_MS = 500,
    SETTLE_MS = 5000,   /* that a restarted process must have lived */
    EXITS_MAX = 5,      /* failures of one process */
    RESPONSE_MS = 2000, /* for the caller of a replacement to respond to its client */
    REVERT_MAX_MS = 30000,
    KERNEL = 1U << ROLE_SETUP, /* among the roles that a change restarts */
};

static void replace_fd(int *fd, int new_fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = new_fd;
}

static int copy_sources(int fd, int *ret_fd, struct err *err)
{
    if (fd < 0)
        return file_memory("configuration", STR(""), ret_fd, err);
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 3);
    if (copy < 0)
        return err_set_errno(err, "the running configuration");
    *ret_fd = copy;
    return 0;
}

int supervisor_configuration_sources(const struct supervisor *s, int *ret_fd, struct err *err)
{
    return copy_sources(s->configuration.running_fd, ret_fd, err);
}

void supervisor_configuration_take(struct supervisor *s, struct imsg_in *result)
{
    struct imsg_cursor at = {0};
    enum role_socket which;
    replace_fd(&s->configuration.running_fd, imsg_take_fd(result));
    for (int fd; (fd = config_take_secret(result, &at, &which)) >= 0;)
        supervisor_give_socket(s, which, fd);
}

/* ---- applying ---- */

int supervisor_configuration_bind_etcd(struct supervisor *s, const struct net_addr *at,
                                       struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    int fd = -1;
    if (c->etcd_listen_is_flag || !s->start.with_control ||
        (at->family == c->etcd_listen.family && at->port == c->etcd_listen.port &&
         (!at->family || net_addr_same_ip(at, &c->etcd_listen))))
        return 0;
    int rc = at->family ? machine_bind(at, true, &fd, err) : 0;
    if (rc < 0)
        return err_wrap(err, rc, "store.etcd_listen");
    replace_fd(&s->sockets[ROLE_SOCKET_ETCD], fd);
    c->etcd_listen = *at;
    return 0;
}

bool supervisor_configuration_has_kernel(const struct supervisor *s)
{
    return strstr(s->start.settings, "\"kernel\":{") != NULL;
}

void supervisor_configuration_kernel_done(struct supervisor *s, const char *failure)
{
    struct supervisor_configuration *c = &s->configuration;
    if (c->kernel_pending)
        str_shorten(c->kernel_failure, sizeof c->kernel_failure, str_of(failure));
    c->kernel_pending = false;
}

/* Makes a child's result the running configuration, and restarts *roles, to which it may add.
 * On trial, a port that cannot be bound is a failure, which changes nothing. */
static int apply(struct supervisor *s, struct imsg_in *result, bool trial, uint32_t *roles,
                 struct err *err)
{
    struct config config;
    const struct start_join join = s->start.join; /* flags may have changed it */
    if (!result->fd_count || config_get(result, &config) < 0)
        return err_set(err, E_INTERNAL, "the configuration: malformed result");
    int rc = supervisor_configuration_bind_etcd(s, &config.etcd_listen, err);
    if (rc < 0 && trial)
        return rc;
    if (rc < 0)
        log_err("%s", err->text);
    for (const struct config_key *k = config_keys; k->path; k++)
        if (k->secret && !config_key_is_fixed(k))
            replace_fd(&s->sockets[k->secret], -1);
    supervisor_configuration_take(s, result);
    config_apply(&config, &s->start);
    s->start.join = join;
    supervisor_cluster_rebind(s);
    s->configuration.kernel_pending = trial && s->start.appliance && (*roles & KERNEL);
    s->configuration.kernel_failure[0] = 0;
    if (s->o.reconfigured)
        *roles |= s->o.reconfigured(s->o.ctx);
    supervisor_restart(s, *roles & ~(uint32_t)KERNEL);
    supervisor_addresses_select(s, config.node_ip);
    return 0;
}

static uint32_t restarts_of(const struct imsg_in *result)
{
    uint64_t roles = 0;
    return imsg_get_u64(result, TAG_CONFIG_RESTARTS, &roles) ? (uint32_t)roles : 0;
}

/* ---- at boot ---- */

static void stored_read(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    struct err err = {0};
    struct str problem;
    uint32_t roles = rc == 0 ? restarts_of(result) : 0;
    s->configuration.busy = false;
    if (rc < 0 && s->configuration.has_imports) { /* without them it could found a new cluster */
        err_set(&err, -rc,
                "cannot read the secrets that were imported from keelson.yaml: %.250s. The node "
                "waits. Put a complete keelson.yaml on its boot partition, and restart it",
                message);
        supervisor_state_wait(s, err.text);
        return;
    }
    if (rc < 0)
        err_set(&err, -rc, "%s", message);
    else if ((rc = apply(s, result, false, &roles, &err)) == 0 &&
             imsg_get(result, TAG_CONFIG_PROBLEM, &problem))
        rc = err_set(&err, E_INVALID, STR_FMT, STR_ARG(problem));
    if (rc < 0) {
        err_wrap(&err, rc, "this node runs without its NodeConfigurations");
        log_err("%s", err.text);
    }
    s->configuration.loaded(s, rc < 0 ? err.text : NULL);
}

bool supervisor_configuration_load(struct supervisor *s, configuration_loaded_fn *loaded)
{
    char path[START_PATH + sizeof CONFIG_STORED_FILE + 1];
    struct err err = {0};
    struct setup_step step = {
        .id = STEP_STORED_CONFIG,
        .arguments = {.directory = s->start.data_dir, .has_imports = s->configuration.has_imports},
        .done = stored_read,
        .ctx = s};
    STR_MUST_FORMAT(path, sizeof path, "%s/" CONFIG_STORED_FILE, s->start.data_dir);
    if (!s->configuration.has_imports && !file_exists(FILE_HERE, path))
        return false;
    s->configuration.loaded = loaded;
    s->configuration.busy = true;
    int rc = copy_sources(s->configuration.running_fd, &step.fd, &err);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        stored_read(s, rc, err_text(rc), NULL);
    return true;
}

/* ---- the trial ---- */

/* -E_AGAIN with the reason while a process that matters is not running steadily. */
static int check_processes(const struct supervisor *s, struct err *err)
{
    const struct supervisor_configuration *c = &s->configuration;
    if (c->kernel_pending)
        return err_set(err, E_AGAIN, "the kernel's settings are being applied");
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct supervised *r = &s->roles[id];
        if (!(c->watched >> id & 1) || r->state == ROLE_ABSENT)
            continue;
        if (r->state != ROLE_RUNNING || r->outdated)
            return err_set(err, E_AGAIN, "the process %s is %s%s%s", role_get(id)->name,
                           r->outdated ? "stopping" : role_state_text(r->state),
                           r->status[0] ? ": " : "", r->status);
    }
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct supervised *r = &s->roles[id];
        if ((c->watched >> id & 1) && r->pid && r->started_ms >= c->started_ms &&
            loop_now_ms(s->o.loop) - r->started_ms < SETTLE_MS)
            return err_set(err, E_AGAIN, "the process %s has only just started",
                           role_get(id)->name);
    }
    return 0;
}

/* Sets the reason if the trial has failed. */
static bool trial_has_failed(struct supervisor *s)
{
    struct supervisor_configuration *c = &s->configuration;
    struct err err = {0};
    const char *failure = c->kernel_failure[0] ? c->kernel_failure : s->firewall.failure;
    if (failure[0]) {
        str_shorten(c->reason, sizeof c->reason, str_of(failure));
        return true;
    }
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct supervised *r = &s->roles[id];
        if (!(c->watched >> id & 1) || r->restarts - c->exits_before[id] < EXITS_MAX ||
            r->state != ROLE_WAITING)
            continue;
        str_shorten_format(c->reason, sizeof c->reason, "the process %s keeps exiting: %s",
                           role_get(id)->name, r->status);
        return true;
    }
    if (loop_now_ms(s->o.loop) - c->started_ms < c->trial_ms)
        return false;
    /* Other processes wait for an address, and only this one knows why there is none. */
    const struct supervised *lease = &s->roles[ROLE_LEASE];
    const char *why = "the node was cut off from the API or its clients, or was not Ready";
    if (lease->pid && lease->status_is_own && lease->status[0]) {
        str_shorten_format(err.text, sizeof err.text, "the node had no address: %s", lease->status);
        why = err.text;
    } else if (c->node_ip[0] && !s->start.net.addr_count) {
        why = "no address of the host matches network.node_ip";
    } else if (check_processes(s, &err) < 0) {
        why = err.text;
    } else if (c->failure[0]) {
        why = c->failure;
    }
    str_shorten_format(c->reason, sizeof c->reason, "not confirmed within %lld s: %.250s",
                       (long long)c->trial_ms / 1000, why);
    return true;
}

static void end_trial(struct supervisor *s)
{
    s->configuration.state = CONFIGURATION_CONFIRMED;
    replace_fd(&s->configuration.previous_fd, -1);
    loop_timer_cancel(s->o.loop, &s->configuration.timer);
}

static void reverted(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    struct err err = {0};
    s->configuration.busy = false;
    if (rc == 0 && apply(s, result, false, &s->configuration.restarted, &err) == 0)
        end_trial(s);
    else
        log_err("cannot revert the configuration; trying again: %s", rc < 0 ? message : err.text);
}

static void revert(struct supervisor *s)
{
    struct supervisor_configuration *c = &s->configuration;
    struct setup_step step = {
        .id = STEP_REVERT_CONFIG, .arguments.reason = c->reason, .done = reverted, .ctx = s};
    c->busy = copy_sources(c->previous_fd, &step.fd, NULL) == 0 && supervisor_setup(s, &step) == 0;
}

/* A confirmation that is being written decides, so this waits for it. */
static void judge_trial(struct supervisor *s)
{
    struct supervisor_configuration *c = &s->configuration;
    if (c->busy || c->state != CONFIGURATION_TRIAL || !trial_has_failed(s))
        return;
    log_warn("reverting the configuration: %s", c->reason);
    c->state = CONFIGURATION_REVERTING;
    c->failed_ms = loop_now_ms(s->o.loop);
}

static void poll_trial(void *ctx)
{
    struct supervisor *s = ctx;
    struct supervisor_configuration *c = &s->configuration;
    if (s->stopping)
        return;
    loop_timer_set(s->o.loop, &c->timer, POLL_MS);
    judge_trial(s);
    if (c->state != CONFIGURATION_REVERTING || c->busy)
        return;
    if (s->start.appliance && (c->restarted & KERNEL) &&
        loop_now_ms(s->o.loop) - c->failed_ms > REVERT_MAX_MS) {
        log_err("the kernel's settings prevent their own revert: restarting");
        loop_timer_cancel(s->o.loop, &c->timer);
        s->o.restart(s->o.ctx);
        return;
    }
    revert(s);
}

static int start_trial(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    uint32_t running = 0;
    uint64_t trial_s;
    if (!imsg_get_u64(result, TAG_CONFIG_TRIAL_S, &trial_s))
        return err_set(err, E_INTERNAL, "the configuration: malformed result");
    if (!trial_s)
        return 0;
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        enum role_state state = s->roles[id].state;
        running |= (uint32_t)(state == ROLE_RUNNING || state == ROLE_ABSENT) << id;
        c->exits_before[id] = s->roles[id].restarts;
    }
    c->restarted = restarts_of(result);
    c->failure[0] = 0;
    c->started_ms = loop_now_ms(s->o.loop);
    int rc = copy_sources(c->running_fd, &c->previous_fd, err);
    if (rc < 0 || (rc = apply(s, result, true, &c->restarted, err)) < 0) {
        end_trial(s);
        return rc;
    }
    log_info("a new configuration is on trial for up to %llu s", (unsigned long long)trial_s);
    c->watched = running | c->restarted; /* an unrelated failure must not block every change */
    c->trial_ms = (int64_t)trial_s * 1000;
    c->state = CONFIGURATION_TRIAL;
    loop_timer_set(s->o.loop, &c->timer, POLL_MS);
    return 0;
}

/* ---- operations ---- */

static bool concerns_configuration(enum machine_operation operation)
{
    return operation >= OPERATION_CONFIGURATION_STATUS &&
           operation <= OPERATION_CONFIGURATION_REPLACE;
}

int supervisor_configuration_begin(struct supervisor *s, enum machine_operation operation,
                                   int *input_fd, struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    int rc = 0;
    if (!concerns_configuration(operation))
        return 0;
    replace_fd(input_fd, -1);
    judge_trial(s);
    if (c->busy || c->state == CONFIGURATION_REVERTING ||
        (operation == OPERATION_CONFIGURATION_TRY && c->state != CONFIGURATION_CONFIRMED))
        return err_set(err, E_BUSY, "the configuration is being changed; try again");
    if (operation == OPERATION_CONFIGURATION_CHECK || operation == OPERATION_CONFIGURATION_CONFIRM)
        rc = c->state == CONFIGURATION_TRIAL
                 ? check_processes(s, err)
                 : err_set(err, E_CONFLICT, "no configuration is on trial");
    if (rc == 0)
        rc = copy_sources(c->running_fd, input_fd, err);
    c->busy = rc == 0;
    return rc;
}

int supervisor_configuration_end(struct supervisor *s, enum machine_operation operation, int rc,
                                 struct imsg_in *result, struct err *err)
{
    struct str failure;
    if (!concerns_configuration(operation))
        return rc;
    s->configuration.busy = false;
    if (rc == 0 && operation == OPERATION_CONFIGURATION_CHECK &&
        imsg_get(result, TAG_CONFIG_PROBLEM, &failure))
        str_shorten(s->configuration.failure, sizeof s->configuration.failure, failure);
    if (rc == 0 && operation == OPERATION_CONFIGURATION_TRY)
        return start_trial(s, result, err);
    if (rc == 0 && operation == OPERATION_CONFIGURATION_CONFIRM) {
        supervisor_configuration_take(s, result);
        end_trial(s);
    }
    if (rc == 0 && operation == OPERATION_CONFIGURATION_REPLACE && restarts_of(result)) {
        s->configuration.busy = true; /* nothing may be stored over what was just validated */
        loop_timer_set(s->o.loop, &s->configuration.restart, RESPONSE_MS);
    }
    return rc;
}

static void restart(void *ctx)
{
    struct supervisor *s = ctx;
    log_info("the configuration was replaced: restarting");
    s->o.restart(s->o.ctx);
}

void supervisor_configuration_init(struct supervisor *s)
{
    s->configuration.running_fd = s->configuration.previous_fd = -1;
    loop_timer_init(&s->configuration.timer, poll_trial, s);
    loop_timer_init(&s->configuration.restart, restart, s);
}

void supervisor_configuration_done(struct supervisor *s)
{
    end_trial(s);
    loop_timer_cancel(s->o.loop, &s->configuration.restart);
    replace_fd(&s->configuration.running_fd, -1);
}
