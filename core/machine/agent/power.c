/* Carries out spec.power and reports in status.power. kube/machine_api/machine_power.h has the
 * phases. */
#include "kube/machine_api/machine_power.h"
#include "lib/base/limits.h"
#include "lib/codec/condition.h"
#include "lib/codec/time.h"
#include "machine/agent/parts.h"
#include "machine/agent/reset.h"
#include "machine/agent/suspend.h"

enum { RETRY_MS = 2000, UPGRADE_WAIT_MS = 20000, READY_WAIT_MS = 5 * 60 * 1000 };

struct power {
    struct machine_agent *agent;
    struct reset reset;
    struct suspend suspend;
    int64_t started_ms;
    bool terminating; /* the pods, for this request or one that it has replaced */
    bool upgrading;   /* the release part reboots once the pods have terminated */
    /* Of the request that was seen last: */
    char request[RESET_ID_BYTES], action[16];
    int64_t seen_ms, retry_at_ms;
    int64_t deadline_s; /* that `suspend` has been given */
    bool accepting;     /* this process has reported InProgress */
    bool under_way;     /* the operation is running, or has succeeded */
    bool concluded;
};

static const struct machine_agent_options *options_of(const struct power *p)
{
    return machine_agent_options(p->agent);
}

static void report_phase(struct power *p, const char *phase, const char *message)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    struct json *status = json_new(&a, JSON_OBJECT);
    json_set_cstr(&a, status, "action", p->action);
    if (message[0])
        json_set_cstr(&a, status, "message", message);
    json_set_cstr(&a, status, "phase", phase);
    json_set_cstr(&a, status, "request", p->request);
    if (p->suspend.progress != SUSPEND_WORKLOADS)
        json_set_bool(&a, status, "workloadsStopped", true);
    if (a.failed)
        machine_agent_wake(p->agent, RETRY_MS);
    else
        machine_agent_set_status(p->agent, "power", status);
}

static void conclude(struct power *p, const char *phase, const char *message)
{
    bool completed = cstr_eq(phase, "Completed");
    p->concluded = true;
    report_phase(p, phase, message);
    machine_agent_event(p->agent, !completed,
                        completed ? "PowerRequestCompleted" : "PowerRequestFailed",
                        "%s request %s: %s", p->action, p->request, message);
}

static void operation_finished(void *ctx, const struct operation_result *result)
{
    struct power *p = ctx;
    p->under_way = result->rc == 0;
    if (result->rc == -E_BUSY || result->rc == -E_UNAVAILABLE) {
        report_phase(p, "InProgress", result->message);
        p->retry_at_ms = loop_now_ms(options_of(p)->loop) + RETRY_MS;
        machine_agent_wake(p->agent, RETRY_MS);
    } else if (result->rc < 0) {
        conclude(p, "Failed", result->message);
    }
}

static bool terminate_pods(struct power *p, const struct json *request)
{
    const struct machine_agent_options *o = options_of(p);
    struct err waiting = {0};
    p->terminating = true;
    if (o->terminate_pods(o->ctx, json_path_bool(request, "force", false), &waiting))
        return true;
    p->seen_ms = loop_now_ms(o->loop); /* it does not expire while pods use their time */
    report_phase(p, "InProgress", waiting.text);
    machine_agent_wake(p->agent, RETRY_MS);
    return false;
}

static void shut_down(struct power *p, const struct json *request, enum machine_operation operation)
{
    const struct machine_agent_options *o = options_of(p);
    if (!terminate_pods(p, request))
        return;
    int64_t wait_ms = p->retry_at_ms - loop_now_ms(o->loop);
    if (wait_ms <= 0 && p->upgrading && operation == OPERATION_REBOOT) /* one reboot serves both */
        wait_ms = p->seen_ms + UPGRADE_WAIT_MS - loop_now_ms(o->loop);
    if (wait_ms > 0) {
        machine_agent_wake(p->agent, wait_ms);
        return;
    }
    p->under_way = true;
    int rc = o->operations.request(o->operations.self, operation, NULL, -1, operation_finished, p);
    if (rc < 0)
        operation_finished(p, &(struct operation_result){.rc = rc, .message = err_text(rc)});
}

static void begin_reset(struct power *p, const struct json *request, const struct json *node)
{
    struct err err = {0};
    if (!str_eq(json_path_str(request, "nodeUID"), json_path_str(node, "metadata.uid"))) {
        conclude(p, "Failed", "the request is for an earlier Node; nothing has been erased");
    } else if (reset_record(&p->reset, request, &err) < 0) {
        err_wrap(&err, -err.code, "nothing has been erased, because the reset cannot be recorded");
        conclude(p, "Failed", err.text);
    } else {
        machine_agent_wake(p->agent, 0);
    }
}

static void conclude_earlier_boot(struct power *p, bool accepted)
{
    if (!accepted)
        conclude(p, "Expired", "the request was for an earlier boot");
    else if (cstr_eq(p->action, "Reset"))
        conclude(p, "Failed",
                 "the machine restarted before the reset began; nothing has been erased");
    else
        conclude(p, "Completed", "the machine has started again");
}

/* Pods are safe from eviction for as long as a shutdown of the cluster is in progress. */
static bool awaits_readiness(struct power *p, const struct json *request, const struct json *node)
{
    const struct machine_agent_options *o = options_of(p);
    const int64_t left_ms = p->seen_ms + READY_WAIT_MS - loop_now_ms(o->loop);
    const bool is_ready = condition_is_true(node, "Ready") &&
                          cstr_eq(json_path_cstr(node, "status.nodeInfo.bootID"), o->boot_id);
    if (!machine_power_deadline_s(request) || is_ready || left_ms <= 0)
        return false;
    machine_agent_wake(p->agent, left_ms);
    return true;
}

/* A later request for the cluster changes only the deadline of this one. */
static void follow_cluster(struct power *p, const struct json *request)
{
    const int64_t deadline_s = machine_power_deadline_s(request);
    if (deadline_s != p->deadline_s)
        suspend_begin(&p->suspend, deadline_s, false, true);
    p->deadline_s = deadline_s;
    report_phase(p, "InProgress", p->suspend.waiting.text);
}

/* The acceptance may be stored just before quorum is lost, and be seen only when that is back. */
static bool is_late(const struct power *p, const struct json *request)
{
    struct loop *loop = options_of(p)->loop;
    const int64_t ttl_ms = p->terminating ? POWER_REQUEST_TTL_MS : machine_power_ttl_ms(request);
    if (p->suspend.deadline_ms)
        return false;
    if (p->accepting || (p->terminating && !machine_power_deadline_s(request)))
        return loop_now_ms(loop) - p->seen_ms > ttl_ms;
    /* An earlier process has accepted it, and ended before the machine went down. This one may have
     * waited for the API since. */
    if (!machine_power_deadline_s(request))
        return loop_now_ms(loop) - p->started_ms > ttl_ms;
    return loop_realtime_ns(loop) / 1000000 - time_text_ms(json_path_str(request, "time"), 0) >
           1000 * machine_power_deadline_s(request);
}

static void act(struct power *p, const struct json *request, const struct json *node)
{
    if (is_late(p, request))
        conclude(p, "Expired", "the machine could not begin in time");
    else if (machine_power_deadline_s(request))
        follow_cluster(p, request);
    else if (cstr_eq(p->action, "Reboot"))
        shut_down(p, request, OPERATION_REBOOT);
    else if (cstr_eq(p->action, "Shutdown"))
        shut_down(p, request, OPERATION_SHUTDOWN);
    else if (cstr_eq(p->action, "Reset") && options_of(p)->appliance)
        begin_reset(p, request, node);
    else
        conclude(p, "Failed", "this machine does not support the action");
}

static void notice(struct power *p, const struct json *request)
{
    const struct machine_agent_options *o = options_of(p);
    if (cstr_eq(json_path_cstr(request, "request"), p->request))
        return;
    o->operations.cancel(o->operations.self, p);
    if (!str_copy(p->request, sizeof p->request, json_path_str(request, "request")))
        p->request[0] = 0;
    if (!str_copy(p->action, sizeof p->action, json_path_str(request, "action")))
        p->action[0] = 0;
    p->seen_ms = loop_now_ms(o->loop);
    p->accepting = p->under_way = p->concluded = false;
    p->deadline_s = 0;
}

static void sync_power(void *self, const struct json *machine, const struct json *node)
{
    struct power *p = self;
    const struct json *request = json_path(machine, "spec.power");
    const char *phase = machine_power_reported_phase(machine);
    bool accepted = cstr_eq(phase, "InProgress") || cstr_eq(phase, "Leaving");
    notice(p, request);
    p->upgrading = str_is(json_path_str(machine, "status.release.phase"), "Rebooting");
    if (p->suspend.deadline_ms && !machine_power_deadline_s(request))
        return;
    if (p->reset.request[0]) {
        if ((phase = reset_sync(&p->reset, machine, node)))
            report_phase(p, phase, "");
    } else if (p->terminating && !p->suspend.deadline_ms && (!request || (phase[0] && !accepted))) {
        options_of(p)->restart(options_of(p)->ctx); /* the machine stays up, and takes pods again */
    } else if (!request) {
        machine_agent_set_status(p->agent, "power", NULL);
    } else if (cstr_eq(phase, "Expired") && p->accepting && !p->concluded) {
        conclude(p, phase, json_path_cstr(machine, "status.power.message"));
    } else if (phase[0] && !accepted) {
        p->concluded = true;
        machine_agent_set_status(p->agent, "power", json_path(machine, "status.power"));
    } else if (p->concluded || p->under_way) {
        return;
    } else if (!cstr_eq(json_path_cstr(request, "bootID"), options_of(p)->boot_id)) {
        if (!accepted || !awaits_readiness(p, request, node))
            conclude_earlier_boot(p, accepted);
    } else if (!accepted) {
        p->accepting = true;
        report_phase(p, "InProgress", "");
    } else {
        act(p, request, node);
    }
}

static int request_power(void *self, bool reboot, bool force, struct err *err)
{
    struct power *p = self;
    const bool shuts_down = p->suspend.deadline_ms
                                ? !p->suspend.reboot
                                : p->terminating && cstr_eq(p->action, "Shutdown");
    if (!options_of(p)->appliance)
        return err_set(err, E_BAD_REQUEST, "node %s is a Linux host: use the host's own tools",
                       options_of(p)->node_name);
    if (reboot && shuts_down)
        return err_set(err, E_CONFLICT, "node %s is already shutting down",
                       options_of(p)->node_name);
    suspend_begin(&p->suspend, force ? POWER_DEADLINE_MIN_S : SHUTDOWN_PLANNED_MS / 1000, reboot,
                  false);
    return 0;
}

static void node_missing(void *self)
{
    reset_node_missing(&((struct power *)self)->reset);
}

static void take_report(void *self, const struct machine_report *report)
{
    if (report->removed)
        reset_member_removed(&((struct power *)self)->reset);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct power *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    p->agent = agent;
    p->started_ms = loop_now_ms(options_of(p)->loop);
    reset_init(&p->reset, agent);
    suspend_init(&p->suspend, agent);
    *ret_self = p;
    return 0;
}

static void stop(void *self)
{
    struct power *p = self;
    options_of(p)->operations.cancel(options_of(p)->operations.self, p);
    reset_done(&p->reset);
    suspend_done(&p->suspend);
    mem_free(p);
}

const struct machine_part machine_part_power = {.name = "power",
                                                .start = start,
                                                .sync = sync_power,
                                                .node_missing = node_missing,
                                                .report = take_report,
                                                .request_power = request_power,
                                                .stop = stop};
