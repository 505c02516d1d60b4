/* See trial.h. */
#include "machine/agent/trial.h"

#include "kube/health/node.h"
#include "kube/health/paths.h"
#include "kube/health/workloads.h"
#include "lib/base/limits.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "lib/codec/condition.h"
#include "machine/agent/parts.h"
#include "machine/agent/status_writer.h"

#define AWAITS_WORKLOADS "waiting for workloads"

enum { REQUEST_MS = 10000, FAILURE_BYTES = 700 };

static void finish(struct trial *t, enum trial_reason reason, const char *what, const char *why)
{
    char text[FAILURE_BYTES], plain[FAILURE_BYTES];
    str_shorten_format(text, sizeof text, "%s%s", what, t->arena.failed ? "out of memory" : why);
    ascii_copy(plain, sizeof plain, str_of(text));
    arena_clear(&t->arena);
    t->options.done(t->options.ctx, reason, plain[0] ? plain : NULL);
}

/* A failure of the node itself, after which its workloads are judged again. */
static void fail(struct trial *t, const char *what, const char *why)
{
    t->awaits_verdict = t->workloads_passed = false;
    finish(t, TRIAL_REASON_OTHER, what, why);
}

static void pass(struct trial *t)
{
    t->workloads_passed = !t->arena.failed;
    finish(t, TRIAL_REASON_OTHER, "", "");
}

static void read_failed(struct trial *t, const char *why)
{
    fail(t,
         t->options.local_api
             ? "its Raft member has not caught up, or its API server is not serving: "
             : "the node is cut off from the API: ",
         why);
}

/* The path ends with the node's name. */
static void get(struct trial *t, const char *prefix, client_reply_fn *done)
{
    const struct client_request request = {
        .method = "GET",
        .path = arena_printf(&t->arena, "%s%s", prefix, machine_agent_options(t->agent)->node_name),
        .timeout_ms = REQUEST_MS};
    const int rc =
        t->client && request.path ? client_do(t->client, &request, done, t, &t->call) : -E_NOMEM;
    if (rc < 0)
        read_failed(t, err_text(rc));
}

/* *ret_body is NULL if there is no such object. False: the round has ended. */
static bool decode(struct trial *t, const struct client_reply *reply, struct json **ret_body)
{
    int rc = reply->rc == -E_NOT_FOUND ? 0 : reply->rc;
    t->call = NULL;
    *ret_body = NULL;
    if (reply->rc == 0)
        rc = json_parse(&t->arena, reply->body, &json_options_trusted, ret_body, NULL);
    if (rc < 0)
        read_failed(t, reply->rc < 0 ? reply->message : err_text(rc));
    return rc == 0;
}

/* ---- the workloads ---- */

/* The name of a workload of the baseline that has a failing pod in the list, or NULL. */
static const char *find_failing(struct trial *t, const struct json *pods)
{
    struct arena *a = &t->arena;
    const int64_t now_ms = loop_realtime_ns(machine_agent_options(t->agent)->loop) / 1000000;
    struct map expected = {0};
    const char *failing = NULL;
    for (struct json *w = json_first(json_get(t->baseline, "workloads")); w; w = w->next)
        if (map_set(&expected, str_of(trial_workload_name(a, w)), w, NULL) < 0)
            a->failed = true;
    for (const struct json *pod = json_first(pods); pod && !failing; pod = pod->next) {
        const char *name = trial_workload_name(a, trial_workload_of(a, pod));
        struct health_workload state = {0};
        health_workload_add_pod(&state, pod, now_ms);
        const bool fails =
            state.unready || state.crashing || (state.evicted && !trial_controller_of(pod));
        if (fails && map_get(&expected, str_of(name)))
            failing = name;
    }
    map_done(&expected, NULL);
    return failing;
}

static void pass_without_verdict(struct trial *t)
{
    machine_agent_event(t->agent, true, "WorkloadsNotChecked",
                        "The leader has given no verdict on the workloads, so the node's own "
                        "checks decide the trial. The leader may run an older release");
    pass(t);
}

static void pods_read(void *ctx, const struct client_reply *reply)
{
    struct trial *t = ctx;
    struct json *list;
    if (!decode(t, reply, &list))
        return;
    const char *failing = find_failing(t, json_get(list, "items"));
    if (failing)
        finish(t, TRIAL_REASON_WORKLOAD_NOT_READY, AWAITS_WORKLOADS ": ",
               arena_printf(&t->arena, "%s is not ready", failing));
    else
        pass_without_verdict(t);
}

static void await_positive_verdict(struct trial *t, const struct json *verdict)
{
    const char *message = json_path_cstr(verdict, "message");
    if (!verdict || json_path_bool(verdict, "passed", false)) /* then it is from before this wait */
        finish(t, TRIAL_REASON_AWAITING_VERDICT, AWAITS_WORKLOADS, "");
    else if (json_path_bool(verdict, "elsewhere", false))
        finish(t, TRIAL_REASON_WORKLOAD_NOT_READY_ELSEWHERE, AWAITS_WORKLOADS ": ", message);
    else
        finish(t, TRIAL_REASON_WORKLOAD_NOT_READY, AWAITS_WORKLOADS ": ", message);
}

static void check_workloads(struct trial *t)
{
    const int64_t now_ms = loop_now_ms(machine_agent_options(t->agent)->loop);
    const bool of_release = cstr_eq(t->options.subject, "release");
    const bool required = json_path_bool(t->baseline, "verdictRequired", false);
    const bool drained = (of_release || trial_follows_drain(t->machine, t->baseline)) &&
                         json_path_bool(t->node, "spec.unschedulable", false);
    const struct json *verdict = json_get(t->baseline, "verdict");
    const int64_t sequence = json_path_i64(verdict, "sequence", 0);
    const bool passed = json_path_bool(verdict, "passed", false);
    const bool is_new = t->awaits_verdict && sequence != t->verdict_sequence;
    if (is_new || !t->awaits_verdict)
        t->verdict_seen_ms = now_ms;
    t->awaits_verdict = true;
    t->verdict_sequence = sequence;
    /* Even without workloads, a verdict shows that the controllers run. */
    const bool needs_verdict = t->baseline && (drained || (of_release && required) ||
                                               json_count(json_get(t->baseline, "workloads")));
    if (!needs_verdict || t->workloads_passed || (is_new && passed))
        pass(t);
    else if (now_ms - t->verdict_seen_ms < trial_verdict_timeout_ms(t->machine, t->baseline))
        await_positive_verdict(t, verdict);
    else if (required)
        finish(t, TRIAL_REASON_LEADER_SILENT, AWAITS_WORKLOADS,
               ", but the leader's controllers give no verdict");
    else if (drained) /* the pods that are here may depend on those that cannot return */
        pass_without_verdict(t);
    else
        get(t, "/api/v1/pods?fieldSelector=spec.nodeName%3D", pods_read);
}

/* ---- the node ---- */

int trial_check_paths(const struct machine_agent_options *o, const struct json *baseline,
                      int64_t since_ms, struct err *err)
{
    const struct json *path = json_first(json_path(baseline, "node.paths"));
    int rc = 0;
    for (; path && o->check_path && rc == 0; path = path->next)
        rc = o->check_path(o->ctx, json_cstr(path), since_ms, err);
    return rc;
}

static void check_paths(struct trial *t)
{
    const struct machine_agent_options *o = machine_agent_options(t->agent);
    struct err err = {0};
    if (!t->paths_since_ms)
        t->paths_since_ms = loop_now_ms(o->loop);
    if (trial_check_paths(o, t->baseline, t->paths_since_ms, &err) < 0)
        fail(t, "", err.text);
    else
        check_workloads(t);
}

/* Whether the probe pod has failed on a path that is not known to have worked before the upgrade.
 * Before a configuration change, the probe pod itself has run. */
static bool excuse(struct trial *t, const struct err *failure)
{
    const struct machine_agent_options *o = machine_agent_options(t->agent);
    const bool lookup = failure->code == E_NOT_FOUND;
    const char *name = lookup ? HEALTH_PATH_DNS : HEALTH_PATH_API;
    if (!t->baseline || !cstr_eq(t->options.subject, "release") || !o->check_path ||
        (!lookup && failure->code != E_UNAVAILABLE))
        return false;
    for (const struct json *p = json_first(json_path(t->baseline, "node.paths")); p; p = p->next)
        if (str_is(json_str(p), name))
            return false;
    if (o->check_path(o->ctx, name, 0, NULL) != -E_UNAVAILABLE)
        return false;
    if (!t->excused)
        machine_agent_event(t->agent, true, "PodNetworkNotChecked",
                            "the trial omits a path that is not known to have worked before: %s",
                            failure->text);
    t->excused = true;
    return true;
}

static void probed(void *ctx, const struct err *failure)
{
    if (failure && !excuse(ctx, failure))
        fail(ctx, failure->text[0] ? "" : "the probe pod has failed", failure->text);
    else
        check_paths(ctx);
}

/* The node does not act on a data disk while its configuration is on trial. */
static void add_data_disks(struct trial *t, struct json *list)
{
    const bool deferred = cstr_eq(t->options.subject, "configuration");
    for (const struct json *d = json_first(json_path(t->machine, "status.dataDisks")); d;
         d = d->next) {
        const struct str phase = json_path_str(d, "phase");
        if (!deferred || (!str_is(phase, "Pending") && !str_is(phase, "Unmounting")))
            json_append(&t->arena, list, json_clone(&t->arena, d));
    }
}

/* The devices in the NodeMachine may still be those of the previous boot. */
static void compare(struct trial *t, const char *scan_failure)
{
    struct arena *a = &t->arena;
    struct json *status = t->hardware ? json_clone(a, t->hardware) : json_new(a, JSON_OBJECT);
    struct err err = {0};
    add_data_disks(t, json_array_at(a, status, "dataDisks"));
    const struct json *before = json_get(t->baseline, "node");
    const int64_t now_ms = loop_realtime_ns(machine_agent_options(t->agent)->loop) / 1000000;
    const int rc = health_node_compare(before, t->node, status, &err);
    if (rc < 0) {
        t->hardware = NULL;
        if (scan_failure)
            err_wrap(&err, rc, "the hardware scan has failed (%s)", scan_failure);
        fail(t, "", err.text);
    } else if (health_node_compare_processes(before, t->failed_processes, now_ms, &err) < 0) {
        fail(t, "", err.text);
    } else if (t->options.skips_probe) { /* the baseline's paths may predate the fault */
        check_workloads(t);
    } else if (health_node_lacked_features(before, t->node)) {
        check_paths(t);
    } else {
        pod_probe_run(&t->probe);
    }
}

static void hardware_read(void *ctx, const struct operation_result *result)
{
    struct trial *t = ctx;
    arena_clear(&t->hardware_arena);
    t->hardware = result->rc == 0 ? json_clone(&t->hardware_arena, result->body) : NULL;
    compare(t, result->rc < 0 ? result->message : NULL);
}

static void machine_read(void *ctx, const struct client_reply *reply)
{
    struct trial *t = ctx;
    const struct machine_operations *o = &machine_agent_options(t->agent)->operations;
    int rc = 0;
    if (!decode(t, reply, &t->machine))
        return;
    t->baseline = trial_of(&t->arena, t->machine);
    if (!str_is(json_path_str(t->baseline, "subject"), t->options.subject))
        t->baseline = NULL;
    if (!t->baseline || t->hardware ||
        (rc = o->request(o->self, OPERATION_HARDWARE, NULL, -1, hardware_read, t)) < 0)
        compare(t, rc < 0 ? err_text(rc) : NULL);
}

static void node_read(void *ctx, const struct client_reply *reply)
{
    struct trial *t = ctx;
    const char *boot_id = machine_agent_options(t->agent)->boot_id, *uid = t->options.node_uid;
    if (!decode(t, reply, &t->node))
        return;
    if (!t->node)
        fail(t, "the node does not have its own state: ", "its Node does not exist");
    else if (uid && !str_is(json_path_str(t->node, "metadata.uid"), uid))
        fail(t, "the node does not have its own state: ", "its Node has another UID than before");
    else if (!str_is(json_path_str(t->node, "status.nodeInfo.bootID"), boot_id))
        fail(t, "the node is not Ready: ", "it has not reported its status since the boot");
    else if (t->unreported.code && condition_is_true(t->node, "Ready"))
        fail(t, "", t->unreported.text);
    else
        get(t, NODE_MACHINES_PATH "/", machine_read);
}

void trial_check(struct trial *t, const struct trial_options *options)
{
    const struct machine_agent_options *o = machine_agent_options(t->agent);
    t->options = *options;
    t->client = options->local_api ? o->local_client(o->ctx) : o->client;
    /* Before the Node is read, although a failure to read it explains more. */
    if (t->awaits_verdict || !o->check_reported || o->check_reported(o->ctx, &t->unreported) == 0)
        t->unreported.code = 0;
    get(t, "/api/v1/nodes/", node_read);
}

void trial_take_report(struct trial *t, const struct machine_report *report)
{
    struct arena *a = &t->report_arena;
    arena_clear(a);
    t->failed_processes = NULL;
    for (size_t i = 0; i < report->process_count; i++) {
        if (!report->processes[i].last_error.n)
            continue;
        if (!t->failed_processes)
            t->failed_processes = json_new(a, JSON_ARRAY);
        json_append(a, t->failed_processes, machine_process_json(a, &report->processes[i]));
    }
}

void trial_init(struct trial *t, struct machine_agent *agent)
{
    *t = (struct trial){
        .agent = agent,
        .probe = {.options = machine_agent_options(agent), .done = probed, .ctx = t}};
    arena_init(&t->arena, LIMIT_RECONCILE_ARENA);
    arena_init(&t->report_arena, LIMIT_RECONCILE_ARENA);
    arena_init(&t->hardware_arena, LIMIT_RECONCILE_ARENA);
}

void trial_clear(struct trial *t)
{
    arena_done(&t->arena);
    arena_done(&t->report_arena);
    arena_done(&t->hardware_arena);
    trial_init(t, t->agent);
}

void trial_done(struct trial *t)
{
    const struct machine_operations *o = &machine_agent_options(t->agent)->operations;
    o->cancel(o->self, t);
    if (t->call)
        client_cancel(t->client, t->call);
    trial_clear(t);
}
