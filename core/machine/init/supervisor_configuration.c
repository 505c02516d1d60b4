/* See supervisor_configuration.h. */
#include <fcntl.h>
#include <unistd.h>

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/config/config_sources.h"
#include "machine/init/machine.h"
#include "machine/init/supervisor_int.h"

/* result: the child's message that has caused the event, or NULL. Returns the refusal of a request,
 * or the failure of the action. */
static int dispatch(struct supervisor *s, struct configuration_event event, struct imsg_in *result,
                    struct err *err);

static void post(struct supervisor *s, struct configuration_event event)
{
    dispatch(s, event, NULL, NULL);
}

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

void supervisor_configuration_set(struct supervisor *s, const struct config *config)
{
    config_apply(config, &s->start);
    s->configuration.sections = config->sections;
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
    supervisor_configuration_set(s, &config);
    s->start.join = join;
    supervisor_cluster_rebind(s);
    if (s->o.reconfigured)
        *roles |= s->o.reconfigured(s->o.ctx);
    supervisor_restart(s, *roles & ~(uint32_t)CONFIGURATION_KERNEL);
    supervisor_addresses_select(s, config.node_ip);
    return 0;
}

static uint32_t restarts_of(const struct imsg_in *result)
{
    uint64_t roles = 0;
    return imsg_get_u64(result, TAG_CONFIG_RESTARTS, &roles) ? (uint32_t)roles : 0;
}

/* ---- actions ---- */

static void stored_read(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    struct err err = {0};
    struct str problem;
    uint32_t roles = rc == 0 ? restarts_of(result) : 0;
    post(s, (struct configuration_event){.type = CONFIGURATION_EVENT_LOADED});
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

static int load_stored(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    struct setup_step step = {
        .id = STEP_STORED_CONFIG,
        .arguments = {.directory = s->start.data_dir, .has_imports = s->configuration.has_imports},
        .done = stored_read,
        .ctx = s};
    (void)result, (void)err;
    int rc = copy_sources(s->configuration.running_fd, &step.fd, NULL);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        stored_read(s, rc, err_text(rc), NULL);
    return 0;
}

static int apply_on_trial(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    uint32_t roles = c->trial.roles;
    int rc = copy_sources(c->running_fd, &c->previous_fd, err);
    if (rc == 0 && (rc = apply(s, result, true, &roles, err)) < 0)
        replace_fd(&c->previous_fd, -1);
    post(s, (struct configuration_event){
                .type = CONFIGURATION_EVENT_APPLIED, .failed = rc < 0, .roles = roles});
    return rc;
}

static int commit(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    (void)err;
    supervisor_configuration_take(s, result);
    replace_fd(&s->configuration.previous_fd, -1);
    return 0;
}

static void previous_read(void *ctx, int rc, const char *message, struct imsg_in *result)
{
    struct supervisor *s = ctx;
    struct err err = {0};
    uint32_t roles = s->configuration.trial.roles;
    rc = rc < 0 ? err_set(&err, -rc, "%s", message) : apply(s, result, false, &roles, &err);
    if (rc == 0)
        replace_fd(&s->configuration.previous_fd, -1);
    post(s, (struct configuration_event){
                .type = CONFIGURATION_EVENT_REVERTED, .failed = rc < 0, .text = str_of(err.text)});
}

static int revert(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    struct setup_step step = {
        .id = STEP_REVERT_CONFIG,
        .arguments = {.reason = c->trial.reason, .name = trial_reason_name(c->trial.status_reason)},
        .done = previous_read,
        .ctx = s};
    (void)result, (void)err;
    int rc = copy_sources(c->previous_fd, &step.fd, NULL);
    if (rc < 0 || (rc = supervisor_setup(s, &step)) < 0)
        previous_read(s, rc, err_text(rc), NULL);
    return 0;
}

static int restart(struct supervisor *s, struct imsg_in *result, struct err *err)
{
    (void)result, (void)err;
    s->o.restart(s->o.ctx);
    return 0;
}

static int (*const actions[])(struct supervisor *s, struct imsg_in *result, struct err *err) = {
    [CONFIGURATION_ACTION_LOAD] = load_stored, [CONFIGURATION_ACTION_APPLY] = apply_on_trial,
    [CONFIGURATION_ACTION_COMMIT] = commit,    [CONFIGURATION_ACTION_REVERT] = revert,
    [CONFIGURATION_ACTION_RESTART] = restart,
};
_Static_assert(sizeof actions / sizeof actions[0] == CONFIGURATION_ACTION__COUNT,
               "a row for each action");

/* ---- events ---- */

static void describe_node(const struct supervisor *s, struct configuration_node *ret_node)
{
    const struct supervised *lease = &s->roles[ROLE_LEASE];
    *ret_node = (struct configuration_node){
        .firewall_failure = s->firewall.failure,
        .lease_problem = lease->pid && lease->status_is_own ? lease->status : "",
        .node_ip_unmatched = s->configuration.node_ip[0] && !s->start.net.addr_count,
        .appliance = s->start.appliance,
        .stopping = s->stopping};
    for (enum role_id id = 1; id < ROLE__COUNT; id++) {
        const struct supervised *r = &s->roles[id];
        ret_node->processes[id] = (struct configuration_process){
            .state = r->state == ROLE_ABSENT    ? CONFIGURATION_PROCESS_ABSENT
                     : r->state == ROLE_RUNNING ? CONFIGURATION_PROCESS_RUNNING
                     : r->state == ROLE_WAITING ? CONFIGURATION_PROCESS_EXITED
                                                : CONFIGURATION_PROCESS_NOT_READY,
            .outdated = r->outdated,
            .started_ms = r->started_ms,
            .failures = r->restarts,
            .state_text = role_state_text(r->state),
            .status = r->status};
    }
}

static int dispatch(struct supervisor *s, struct configuration_event event, struct imsg_in *result,
                    struct err *err)
{
    struct supervisor_configuration *c = &s->configuration;
    struct configuration_node node;
    struct configuration_output out;
    describe_node(s, &node);
    event.node = &node;
    event.now_ms = loop_now_ms(s->o.loop);
    configuration_trial_step(&c->trial, &event, &out);
    /* Before the action, whose own events set later deadlines. */
    if (out.deadline_ms == CONFIGURATION_NEVER)
        loop_timer_cancel(s->o.loop, &c->deadline);
    else
        loop_timer_set(s->o.loop, &c->deadline, out.deadline_ms - event.now_ms);
    if (out.log[0])
        log_write(out.log_level, "%s", out.log);
    const int rc = out.action ? actions[out.action](s, result, err) : 0;
    return out.refusal.code ? err_set(err, out.refusal.code, "%s", out.refusal.text) : rc;
}

static void update(void *ctx)
{
    post(ctx, (struct configuration_event){.type = CONFIGURATION_EVENT_UPDATE});
}

/* Deferred, because the caller may be in the middle of changing several processes. */
void supervisor_configuration_node_changed(struct supervisor *s)
{
    if (s->configuration.trial.phase == CONFIGURATION_TRIAL)
        loop_defer(s->o.loop, &s->configuration.update);
}

void supervisor_configuration_kernel_done(struct supervisor *s, const char *failure)
{
    post(s, (struct configuration_event){.type = CONFIGURATION_EVENT_KERNEL_DONE,
                                         .text = str_of(failure)});
}

bool supervisor_configuration_load(struct supervisor *s, configuration_loaded_fn *loaded)
{
    char path[START_PATH + sizeof CONFIG_STORED_FILE + 1];
    STR_MUST_FORMAT(path, sizeof path, "%s/" CONFIG_STORED_FILE, s->start.data_dir);
    if (!s->configuration.has_imports && !file_exists(FILE_HERE, path))
        return false;
    s->configuration.loaded = loaded;
    post(s, (struct configuration_event){.type = CONFIGURATION_EVENT_LOAD});
    return true;
}

static bool concerns_configuration(enum machine_operation operation)
{
    return operation >= OPERATION_CONFIGURATION_STATUS &&
           operation <= OPERATION_CONFIGURATION_REPLACE;
}

int supervisor_configuration_begin(struct supervisor *s, enum machine_operation operation,
                                   int *input_fd, struct err *err)
{
    const struct configuration_event event = {.type = CONFIGURATION_EVENT_REQUEST,
                                              .operation = operation};
    if (!concerns_configuration(operation))
        return 0;
    replace_fd(input_fd, -1);
    const int rc = copy_sources(s->configuration.running_fd, input_fd, err);
    return rc < 0 ? rc : dispatch(s, event, NULL, err);
}

int supervisor_configuration_end(struct supervisor *s, enum machine_operation operation, int rc,
                                 struct imsg_in *result, struct err *err)
{
    struct configuration_event event = {.type = CONFIGURATION_EVENT_RESULT};
    struct str problem, reason;
    uint64_t trial_s = 0;
    if (!concerns_configuration(operation))
        return rc;
    if (rc == 0 && operation == OPERATION_CONFIGURATION_TRY &&
        (!imsg_get_u64(result, TAG_CONFIG_TRIAL_S, &trial_s) || trial_s > INT32_MAX))
        rc = err_set(err, E_INTERNAL, "the configuration: malformed result");
    if (rc < 0) {
        event.failed = true;
        post(s, event);
        return rc;
    }
    event.roles = restarts_of(result);
    event.trial_s = (int64_t)trial_s;
    if (imsg_get(result, TAG_CONFIG_PROBLEM, &problem))
        event.text = problem;
    if (imsg_get(result, TAG_CONFIG_REASON, &reason))
        event.reason = trial_reason_parse(reason);
    return dispatch(s, event, result, err);
}

void supervisor_configuration_init(struct supervisor *s)
{
    s->configuration.running_fd = s->configuration.previous_fd = -1;
    loop_timer_init(&s->configuration.deadline, update, s);
    loop_task_init(&s->configuration.update, update, s);
}

void supervisor_configuration_done(struct supervisor *s)
{
    loop_timer_cancel(s->o.loop, &s->configuration.deadline);
    loop_task_cancel(&s->configuration.update);
    replace_fd(&s->configuration.previous_fd, -1);
    replace_fd(&s->configuration.running_fd, -1);
}
