/*
 * The node's side of NodeConfigurations; kube/machine_api/node_configuration.h has the phases.
 *
 * A trial usually restarts this process, and may reboot the machine, so nothing here is remembered.
 * The phase Applying is in the API before the trial starts. A process that finds it there, and no
 * trial in the supervisor, knows that the trial has ended, and never repeats it. The supervisor
 * reverts by itself (machine/init/supervisor_configuration.h); this part only confirms:
 *
 *   the processes run steadily --> the checks of trial.h pass ----------------> confirm
 *                                             `--> a remote request has arrived --^
 *
 * The detour is for a lone control plane node whose addresses change. Any failure starts over.
 * The probe pod and the baseline's network paths count only if they succeeded before the trial, or
 * no change could pass while they fail.
 *
 * With a new firewall, the last check is an administrator's confirmation
 * (controlplane/api/machine/firewall.h).
 *
 * New kernel arguments need a drain and a reboot before the trial, and another reboot unless it is
 * confirmed. The request continues from the record in the boot slots
 * (machine/boot_slots/arguments.h).
 */
#include "kube/machine_api/node_configuration.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/configuration_reboot.h"
#include "machine/agent/parts.h"
#include "machine/agent/status_writer.h"
#include "machine/agent/trial.h"

enum { RETRY_MS = 1000, BUSY_MS = 200, CALL_TIMEOUT_MS = 10000, ID_BYTES = 64, PATH_BYTES = 400 };
enum { PROBE_AGAIN_MS = 300, BASELINE_MS = 30000, DRAIN_POLL_MS = 2000, FAILURE_BYTES = 512 };

struct configuration {
    struct machine_agent *agent;
    const struct machine_agent_options *options;
    struct arena arena;   /* of `running` */
    struct json *running; /* the result of OPERATION_CONFIGURATION_STATUS; NULL: not known */
    bool operating, adopted;
    struct client_call *call;
    int64_t not_before_ms;
    struct pod_probe probe; /* before the trial */
    struct err paths_before;
    struct trial trial;
    bool has_probe_pod;
    struct configuration_reboot reboot;

    /* The latest request */
    char request[ID_BYTES], revision[ID_BYTES], phase[16], message[1024];
    enum trial_reason reason; /* of the message */
    int64_t trial_s;
    bool tried, was_rebooting;
    bool asks_confirmation, has_confirmation;
    enum { PODS_UNKNOWN, PODS_WORK, PODS_BROKEN } pods_before;
    int64_t baseline_end_ms;
    char failure[FAILURE_BYTES]; /* during the trial; or "" */
    enum trial_reason failure_reason;
    int64_t remote_requests; /* when the processes were first seen running; -1: not yet */
};

static bool in_progress(const struct configuration *c)
{
    return cstr_eq(c->phase, "Applying") || cstr_eq(c->phase, "Trial");
}

static void set_phase(struct configuration *c, const char *phase, enum trial_reason reason,
                      const char *message)
{
    STR_MUST_COPY(c->phase, sizeof c->phase, str_of(phase));
    c->reason = reason;
    str_shorten(c->message, sizeof c->message, str_of(message));
}

static void resume_in(struct configuration *c, int64_t delay_ms)
{
    c->not_before_ms = loop_now_ms(c->options->loop) + delay_ms;
    machine_agent_wake(c->agent, 0);
}

static void wait_for(struct configuration *c, const char *what, const char *detail)
{
    str_shorten_format(c->message, sizeof c->message, "%s%s", what, detail);
    c->reason = TRIAL_REASON_OTHER;
    resume_in(c, RETRY_MS);
}

static bool arguments_on_trial(const struct configuration *c)
{
    return json_path_bool(c->running, "kernelArguments.onTrial", false);
}

/* The record of this request's reboot, or NULL. */
static const struct json *own_attempt(const struct configuration *c)
{
    const struct json *attempt = json_path(c->running, "kernelArguments.attempt");
    return str_is(json_path_str(attempt, "request"), c->request) ? attempt : NULL;
}

/* True if the request cannot end before a reboot, which this starts. */
static bool revert_arguments(struct configuration *c, enum trial_reason reason, const char *why)
{
    if (!arguments_on_trial(c))
        return false;
    configuration_reboot_revert(&c->reboot, reason, why);
    resume_in(c, 0);
    return true;
}

static void refuse(struct configuration *c, const char *why)
{
    if (revert_arguments(c, TRIAL_REASON_OTHER, why))
        return;
    set_phase(c, "Refused", TRIAL_REASON_OTHER, why);
    machine_agent_event(c->agent, true, "ConfigurationRefused", "configuration refused: %s", why);
    resume_in(c, 0);
}

static bool operate(struct configuration *c, enum machine_operation operation,
                    const struct json *arguments, operation_done_fn *done)
{
    const struct machine_operations *o = &c->options->operations;
    c->operating = o->request(o->self, operation, arguments, -1, done, c) == 0;
    if (!c->operating)
        resume_in(c, RETRY_MS);
    return c->operating;
}

static void get_layers(struct configuration *c, client_reply_fn *done)
{
    char path[PATH_BYTES];
    const struct client_request r = {.method = "GET", .path = path, .timeout_ms = CALL_TIMEOUT_MS};
    STR_MUST_FORMAT(path, sizeof path, NODE_MACHINES_PATH "/%s/layers", c->options->node_name);
    int rc = client_do(c->options->client, &r, done, c, &c->call);
    if (rc < 0)
        wait_for(c, "waiting for the API: ", err_text(rc));
}

/* NULL after a failure, which it has handled. */
static struct json *read_reply(struct configuration *c, struct arena *a,
                               const struct client_reply *r)
{
    struct json *body;
    c->call = NULL;
    int rc = r->rc < 0 ? r->rc : json_parse(a, r->body, &json_options_trusted, &body, NULL);
    if (rc == 0)
        return body;
    wait_for(c, "waiting for the API: ", r->rc < 0 ? r->message : err_text(rc));
    return NULL;
}

static void got_running(void *ctx, const struct operation_result *r)
{
    struct configuration *c = ctx;
    c->operating = false;
    arena_clear(&c->arena);
    c->running = r->rc == 0 ? json_clone(&c->arena, r->body) : NULL;
    if (c->arena.failed)
        c->running = NULL;
    if (r->rc < 0 && r->rc != -E_BUSY && r->rc != -E_UNAVAILABLE)
        machine_agent_event(c->agent, true, "ConfigurationUnknown",
                            "cannot read the running configuration: %s", r->message);
    resume_in(c, c->running ? 0 : r->rc == -E_BUSY ? BUSY_MS : 10 * RETRY_MS);
}

static void remove_probe_pod(struct configuration *c)
{
    if (c->has_probe_pod)
        c->options->probe_pod_stop(c->options->ctx);
    c->has_probe_pod = false;
}

/* ---- starting a trial ---- */

static void probed_before(void *ctx, const struct err *failure)
{
    struct configuration *c = ctx;
    c->operating = false;
    if (!failure && c->paths_before.code)
        failure = &c->paths_before;
    if (failure && loop_now_ms(c->options->loop) < c->baseline_end_ms) {
        resume_in(c, PROBE_AGAIN_MS);
        return;
    }
    if (failure)
        machine_agent_event(c->agent, true, "PodNetworkNotChecked",
                            "the trial omits the pod network, which fails already: %s",
                            failure->text);
    c->pods_before = failure ? PODS_BROKEN : PODS_WORK;
    remove_probe_pod(c); /* the trial needs one that got its network afterwards */
    resume_in(c, 0);
}

/* The baseline still lists a path that has only just begun to fail. */
static void probe_before(struct configuration *c, const struct json *machine)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (trial_check_paths(c->options, trial_of(&a, machine), c->baseline_end_ms - BASELINE_MS,
                          &c->paths_before) == 0)
        c->paths_before.code = 0;
    c->operating = c->has_probe_pod = true;
    pod_probe_run(&c->probe);
}

static void tried(void *ctx, const struct operation_result *r)
{
    struct configuration *c = ctx;
    c->operating = false;
    if (r->rc == -E_BUSY || r->rc == -E_UNAVAILABLE) {
        c->tried = false;
        wait_for(c, "", r->message);
    } else if (r->rc < 0) {
        refuse(c, r->message);
    } else {
        if (json_get(r->body, "kernelArguments"))
            configuration_reboot_try(&c->reboot, json_path_str(r->body, "kernelArguments"),
                                     c->request, c->trial_s, c->pods_before == PODS_WORK);
        resume_in(c, 0);
    }
    c->running = NULL;
}

/* Ends the request if so. */
static bool is_superseded(struct configuration *c, const struct json *layers)
{
    static const char why[] = "the NodeConfigurations have changed since the request";
    if (str_is(json_path_str(layers, "revision"), c->revision))
        return false;
    if (!revert_arguments(c, TRIAL_REASON_OTHER, why))
        set_phase(c, "Superseded", TRIAL_REASON_OTHER, why);
    resume_in(c, 0);
    return true;
}

static void got_layers(void *ctx, const struct client_reply *r)
{
    struct configuration *c = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *layers = read_reply(c, &a, r);
    if (!layers || is_superseded(c, layers))
        return;
    if (c->options->control_plane) /* its rules could lock the administrator out */
        json_remove(layers, "firewallConfirmed");
    if (r->body.n > OPERATION_JSON_MAX_BYTES - 2 * KERNEL_ARGUMENTS_BYTES) {
        refuse(c, "the node's NodeConfigurations exceed 1 MiB together");
    } else if (c->options->control_plane && json_path_bool(layers, "withheld", false)) {
        refuse(c, "secrets of the control plane reach only nodes with the label "
                  "node-role.kubernetes.io/control-plane, which this node lacks");
    } else if (!json_set_i64(&a, layers, "trialSeconds", c->trial_s) ||
               !json_set_cstr(&a, layers, "kernelArguments",
                              json_path_cstr(c->running, "kernelArguments.current")) ||
               !json_set_bool(&a, layers, "checksPods", c->pods_before == PODS_WORK)) {
        wait_for(c, "", err_text(E_NOMEM));
    } else {
        c->tried = operate(c, OPERATION_CONFIGURATION_TRY, layers, tried);
    }
}

/* ---- the drain before a reboot ---- */

static void got_layers_in_drain(void *ctx, const struct client_reply *r)
{
    struct configuration *c = ctx;
    CLEANUP_ARENA struct arena a;
    struct json *layers;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    c->call = NULL;
    /* Not read_reply: another reason in the status would interrupt the drain. */
    if (r->rc == 0 && json_parse(&a, r->body, &json_options_trusted, &layers, NULL) == 0 &&
        is_superseded(c, layers))
        c->reboot.active = false;
    else
        resume_in(c, DRAIN_POLL_MS);
}

/* False: the reboot may go on. The owner ends a drain by changing the NodeConfigurations. */
static bool await_drain(struct configuration *c, const struct json *spec)
{
    const char *obstacle = json_path_cstr(spec, "drainMessage");
    char text[sizeof c->message];
    if (!c->reboot.checked || c->reboot.reverts ||
        !str_is(json_path_str(spec, "request"), c->request) ||
        !str_is(json_path_str(spec, "drain"), "Required"))
        return false;
    if (json_path_bool(spec, "expired", false)) {
        c->reboot.active = false;
        str_shorten_format(text, sizeof text,
                           "its drain has not ended in time: %s. Remove that obstacle or drain the "
                           "node yourself, and retry",
                           obstacle);
        refuse(c, text);
        return true;
    }
    str_shorten_format(text, sizeof text, "draining for kernel.arguments%s%s",
                       obstacle[0] ? ": " : "", obstacle);
    set_phase(c, "Applying", TRIAL_REASON_DRAINING, text);
    get_layers(c, got_layers_in_drain);
    return true;
}

/* ---- confirming it ---- */

/* Handles a failure of the check or of the confirmation. */
static bool is_steady(struct configuration *c, const struct operation_result *r)
{
    c->operating = false;
    if (r->rc == 0)
        return true;
    c->remote_requests = -1;
    trial_clear(&c->trial);
    if (r->rc == -E_CONFLICT)
        c->running = NULL;
    if (r->rc == -E_CONFLICT || r->rc == -E_BUSY)
        resume_in(c, BUSY_MS);
    else
        wait_for(c, "", r->message);
    return false;
}

static void confirmed(void *ctx, const struct operation_result *r)
{
    struct configuration *c = ctx;
    if (r->rc < 0 && r->rc != -E_AGAIN && r->rc != -E_CONFLICT && r->rc != -E_BUSY)
        machine_agent_event(c->agent, true, "ConfigurationNotStored", "%s", r->message);
    if (!is_steady(c, r))
        return;
    c->running = NULL;
    resume_in(c, 0);
}

static void got_remote_requests(void *ctx, const struct client_reply *r)
{
    struct configuration *c = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *layers = read_reply(c, &a, r);
    if (!layers)
        return;
    /* Absent where there are other replicas, which this request has needed. */
    int64_t count = json_path_i64(layers, "remoteRequests", -1);
    if (count < 0 || (c->remote_requests >= 0 && count > c->remote_requests)) {
        operate(c, OPERATION_CONFIGURATION_CONFIRM, NULL, confirmed);
        return;
    }
    c->remote_requests = count;
    wait_for(c, "waiting for a request from another machine, such as kubectl's", "");
}

static void health_checked(void *ctx, enum trial_reason reason, const char *failure)
{
    struct configuration *c = ctx;
    c->operating = false;
    if (!failure && json_get(c->running, "newFirewall") && !c->has_confirmation) {
        c->asks_confirmation = true;
        failure = "waiting for an administrator to run keelson firewall confirm";
    }
    str_shorten(c->failure, sizeof c->failure, str_of(failure));
    c->failure_reason = reason;
    if (failure) {
        set_phase(c, "Trial", reason, c->failure);
        /* The first verdict is about to arrive. */
        resume_in(c, reason == TRIAL_REASON_AWAITING_VERDICT ? BUSY_MS : RETRY_MS);
    } else if (c->options->appliance && c->options->control_plane &&
               json_path_bool(c->running, "addressing", false)) {
        get_layers(c, got_remote_requests);
    } else {
        operate(c, OPERATION_CONFIGURATION_CONFIRM, NULL, confirmed);
    }
}

static void checked(void *ctx, const struct operation_result *r)
{
    struct configuration *c = ctx;
    if (!is_steady(c, r))
        return;
    const struct trial_options options = {
        .subject = "configuration",
        .local_api = c->options->control_plane && arguments_on_trial(c),
        .skips_probe = !json_path_bool(c->running, "checksPods", false),
        .done = health_checked,
        .ctx = c,
    };
    c->operating = c->has_probe_pod = true;
    trial_check(&c->trial, &options);
}

static void check(struct configuration *c)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *arguments = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, arguments, "failure", c->failure);
    json_set_cstr(&a, arguments, "reason", trial_reason_name(c->failure_reason));
    operate(c, OPERATION_CONFIGURATION_CHECK, arguments, checked);
}

/* ---- deciding ---- */

static void take_request(struct configuration *c, const struct json *spec)
{
    if (!str_copy(c->request, sizeof c->request, json_path_str(spec, "request")))
        c->request[0] = 0;
    if (!str_copy(c->revision, sizeof c->revision, json_path_str(spec, "revision")))
        c->revision[0] = 0;
    c->trial_s = json_path_i64(spec, "trialSeconds", 0);
    c->remote_requests = -1;
    c->pods_before = PODS_UNKNOWN;
    c->asks_confirmation = false;
    c->baseline_end_ms = loop_now_ms(c->options->loop) + BASELINE_MS;
    c->failure[0] = 0;
    c->failure_reason = TRIAL_REASON_OTHER;
}

/* Continues what an earlier process has reported. */
static void adopt(struct configuration *c, const struct json *spec, const struct json *status)
{
    c->adopted = c->tried = true;
    if (!json_path_str(spec, "request").n ||
        !str_eq(json_path_str(spec, "request"), json_path_str(status, "request")))
        return;
    take_request(c, spec);
    set_phase(c, json_path_cstr(status, "phase"), trial_reason_of(status),
              json_path_cstr(status, "message"));
    c->tried = c->reason != TRIAL_REASON_DRAINING;
    c->was_rebooting = cstr_eq(c->phase, "Applying") && node_configuration_is_rebooting(status);
}

static void continue_after_reboot(struct configuration *c, const struct json *node)
{
    c->was_rebooting = arguments_on_trial(c) && own_attempt(c);
    if (!c->was_rebooting)
        return;
    set_phase(c, "Applying", TRIAL_REASON_REBOOTING,
              CONFIGURATION_REBOOTING ": waiting for the node and its data disks");
    if (!configuration_reboot_has_ended(&c->reboot, node))
        return;
    c->was_rebooting = false;
    c->tried = false;
    c->pods_before = json_path_bool(own_attempt(c), "checksPods", false) ? PODS_WORK : PODS_BROKEN;
    set_phase(c, "Applying", TRIAL_REASON_OTHER, "");
}

static void conclude(struct configuration *c)
{
    const char *problem = json_path_cstr(c->running, "problem");
    const enum trial_reason reason = trial_reason_parse(json_path_str(c->running, "problemReason"));
    trial_clear(&c->trial);
    if (str_is(json_path_str(c->running, "revision"), c->revision)) {
        set_phase(c, "Confirmed", TRIAL_REASON_OTHER, "");
        machine_agent_event(c->agent, false, "ConfigurationApplied", "configuration applied");
        return;
    }
    problem = problem[0] ? problem : "the node restarted before it had confirmed";
    if (revert_arguments(c, reason, problem))
        return;
    set_phase(c, "Reverted", reason, problem);
    const struct json *attempt = own_attempt(c);
    if (str_is(json_path_str(attempt, "phase"), "Confirmed"))
        str_shorten_append(c->message, sizeof c->message,
                           ". The new kernel.arguments stay until the next boot");
    else if (json_get(attempt, "check"))
        set_phase(c, "Reverted", trial_reason_parse(json_path_str(attempt, "checkReason")),
                  json_path_cstr(attempt, "check"));
    else if (json_get(attempt, "message"))
        str_shorten_format(c->message, sizeof c->message, "kernel.arguments: %s",
                           json_path_cstr(attempt, "message"));
    machine_agent_event(c->agent, true, "ConfigurationReverted", "configuration reverted: %s",
                        c->message);
}

static void advance_reboot(struct configuration *c, const struct json *status, bool withdrawn)
{
    struct err state = {0};
    const int rc = configuration_reboot_sync(&c->reboot, status, withdrawn, &state);
    if (rc < 0)
        refuse(c, state.text);
    else
        set_phase(c, c->reboot.reverts ? "Trial" : "Applying",
                  rc > 0 ? TRIAL_REASON_REBOOTING : TRIAL_REASON_OTHER, state.text);
}

static void advance(struct configuration *c, const struct json *machine, const struct json *node)
{
    const struct json *spec = json_path(machine, "spec.configuration");
    const struct json *status = json_path(machine, "status.configuration");
    struct str request = json_path_str(spec, "request");
    bool expired = json_path_bool(spec, "expired", false);
    if (json_path_bool(c->running, "trial", false)) {
        if (!str_is(request, c->request) &&
            str_eq(json_path_str(spec, "revision"), json_path_str(c->running, "revision")))
            take_request(c, spec);
        if (!str_copy(c->revision, sizeof c->revision, json_path_str(c->running, "revision")))
            c->revision[0] = 0;
        if (!cstr_eq(c->phase, "Trial"))
            set_phase(c, "Trial", TRIAL_REASON_OTHER, "");
        c->tried = true;
        c->has_confirmation =
            str_is(request, c->request) && node_configuration_has_confirmation(machine);
        check(c);
        return;
    }
    const bool withdrawn = expired || !str_is(request, c->request);
    if (c->was_rebooting)
        continue_after_reboot(c, node);
    if (c->was_rebooting)
        return;
    if (!c->reboot.active && in_progress(c) && c->tried)
        conclude(c);
    if (!c->reboot.active && (withdrawn || !in_progress(c)))
        revert_arguments(c, TRIAL_REASON_OTHER, "the request expired or was withdrawn");
    if (c->reboot.active) {
        if (!await_drain(c, spec))
            advance_reboot(c, status, withdrawn);
        return;
    }
    if (c->reboot.has_stopped_pods) { /* in vain: take pods again once the API has the outcome */
        if (str_is(json_path_str(status, "phase"), c->phase))
            c->options->restart(c->options->ctx);
        return;
    }
    if (request.n && !expired && !str_is(request, c->request)) {
        take_request(c, spec);
        set_phase(c, "Applying", TRIAL_REASON_OTHER, "");
        c->tried = false;
    }
    if (!in_progress(c))
        return;
    if (expired || !str_is(request, c->request))
        refuse(c, "the request expired or was withdrawn before the node could start");
    else if (c->pods_before == PODS_UNKNOWN)
        probe_before(c, machine);
    else if (str_is(json_path_str(status, "request"), c->request) &&
             !node_configuration_is_rebooting(status))
        get_layers(c, got_layers);
}

/* Whom the new firewall admits to the API. A worker's rules keep nobody from it. */
static struct json *confirmation_sources(const struct configuration *c, struct arena *a)
{
    if (!c->options->control_plane) {
        struct json *all = json_new(a, JSON_ARRAY);
        json_append(a, all, json_new_cstr(a, "0.0.0.0/0"));
        json_append(a, all, json_new_cstr(a, "::/0"));
        return all;
    }
    struct json *cidrs = json_clone(a, json_path(c->running, "newFirewall.nodes"));
    for (const struct json *s = json_first(json_path(c->running, "newFirewall.api")); s;
         s = s->next)
        json_append(a, cidrs, json_clone(a, s));
    return cidrs;
}

static void report(struct configuration *c)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *status = json_clone(&a, c->running);
    const char *message = c->message[0] ? c->message : json_path_cstr(c->running, "problem");
    if (c->asks_confirmation && json_get(status, "newFirewall"))
        json_set(&a, status, "confirmFrom", confirmation_sources(c, &a));
    json_remove(status, "newFirewall");
    json_remove(status, "trial");
    json_remove(status, "addressing");
    json_remove(status, "checksPods");
    json_remove(status, "problem");
    json_remove(status, "problemReason");
    json_remove(status, "kernelArguments");
    if (!json_path_str(status, "revision").n)
        json_remove(status, "revision");
    if (c->request[0])
        json_set_cstr(&a, status, "request", c->request);
    if (c->phase[0])
        json_set_cstr(&a, status, "phase", c->phase);
    trial_set_message(&a, status, c->reason, message);
    if (a.failed)
        machine_agent_wake(c->agent, RETRY_MS);
    else
        machine_agent_set_status(c->agent, "configuration", status);
}

static void sync_configuration(void *self, const struct json *machine, const struct json *node)
{
    struct configuration *c = self;
    const struct json *spec = json_path(machine, "spec.configuration");
    const struct json *status = json_path(machine, "status.configuration");
    int64_t pause_ms = c->not_before_ms - loop_now_ms(c->options->loop);
    if (!c->adopted)
        adopt(c, spec, status);
    if (c->operating || c->call)
        return;
    if (pause_ms > 0)
        machine_agent_wake(c->agent, pause_ms);
    else if (c->running)
        advance(c, machine, node);
    else
        operate(c, OPERATION_CONFIGURATION_STATUS, NULL, got_running);
    if (!in_progress(c))
        remove_probe_pod(c);
    if (c->running)
        report(c);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct configuration *c = mem_zalloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    c->agent = agent;
    c->options = machine_agent_options(agent);
    c->remote_requests = -1;
    c->probe = (struct pod_probe){.options = c->options, .done = probed_before, .ctx = c};
    c->reboot.agent = agent;
    trial_init(&c->trial, agent);
    arena_init(&c->arena, LIMIT_RECONCILE_ARENA);
    *ret_self = c;
    return 0;
}

static void stop(void *self)
{
    struct configuration *c = self;
    c->options->operations.cancel(c->options->operations.self, c);
    configuration_reboot_done(&c->reboot);
    trial_done(&c->trial);
    if (c->call)
        client_cancel(c->options->client, c->call);
    arena_done(&c->arena);
    mem_free(c);
}

const struct machine_part machine_part_configuration = {
    .name = "configuration",
    .start = start,
    .sync = sync_configuration,
    .stop = stop,
};
