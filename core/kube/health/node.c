/* See node.h. docs/operate/commands.md lists what counts as a problem. */
#include "kube/health/node.h"

#include <stdlib.h>

#include "kube/health/devices.h"
#include "kube/health/findings.h"
#include "kube/health/kernel.h"
#include "kube/health/paths.h"
#include "kube/health/ports.h"
#include "kube/health/processes.h"
#include "kube/health/volume_encryption.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/condition.h"
#include "lib/codec/quantity.h"
#include "lib/codec/time.h"

/* A process that keeps failing does so at least every ten seconds. */
enum { RECENT_FAILURE_MS = 60 * 1000 };
enum { STATUS_DELAY_MS = 5 * 60 * 1000 }; /* of status.processes in a crash loop */
enum { SAME_REPORT_MS = 5 * 1000 };       /* between the heartbeats of a kubelet's conditions */

/* A condition that must not be True, or a resource that must be allocatable. */
static const struct check {
    const char *name; /* stored in baselines */
    const char *failure;
    int64_t min_milli; /* 0: it is a condition */
} checks[] = {
    {"MemoryPressure", "has MemoryPressure", 0},
    {"DiskPressure", "has DiskPressure", 0},
    {HEALTH_HOST_PATHS_FULL, "has full hostPaths", 0},
    {"PIDPressure", "has PIDPressure", 0},
    {"NetworkUnavailable", "has NetworkUnavailable", 0},
    {HEALTH_CONTAINERS_FAIL, "cannot start containers", 0},
    {"cpu", "has no room for pods", 1},
    {"memory", "has no room for pods", 1000LL * HEALTH_MIN_ALLOCATABLE_BYTES},
    {"ephemeral-storage", "has no room for pods", 1000LL * HEALTH_MIN_ALLOCATABLE_BYTES},
    {"pods", "has no room for pods", 1000},
    {HEALTH_PODS_DO_NOT_FIT, "has more pods than fit", 0},
    {HEALTH_PODS_FORBIDDEN, "could not replace a pod", 0},
};
enum { CHECK_COUNT = sizeof checks / sizeof checks[0] };

struct failure {
    const char *reason, *since;
    char text[HEALTH_MESSAGE_BYTES]; /* follows the node's name */
};

static int64_t heartbeat_ms(const struct json *node, const char *type)
{
    return time_text_ms(json_path_str(condition_find(node, type), "lastHeartbeatTime"), 0);
}

bool health_node_renews(const struct json *node, const char *type)
{
    return heartbeat_ms(node, "Ready") - heartbeat_ms(node, type) < SAME_REPORT_MS;
}

/* After a fallback to release 0.1.0, the kubelet neither renews nor clears the conditions that
 * it does not know. */
static bool has_condition(const struct json *node, const char *type)
{
    const bool may_remain =
        cstr_eq(type, HEALTH_CONTAINERS_FAIL) || cstr_eq(type, HEALTH_SETTINGS_IGNORED) ||
        cstr_eq(type, HEALTH_PODS_DO_NOT_FIT) || cstr_eq(type, HEALTH_PODS_FORBIDDEN) ||
        cstr_eq(type, HEALTH_HOST_PATHS_FULL);
    return condition_is_true(node, type) && (!may_remain || health_node_renews(node, type));
}

static bool fails(const struct check *check, const struct json *node, struct failure *ret_failure)
{
    if (!check->min_milli) {
        const struct json *c = condition_find(node, check->name);
        if (!has_condition(node, check->name))
            return false;
        ret_failure->reason = check->name;
        ret_failure->since = json_path_cstr(c, "lastTransitionTime");
        str_shorten_format(ret_failure->text, sizeof ret_failure->text, "%s: %s", check->failure,
                           json_path_cstr(c, "message"));
        return true;
    }
    const struct str all = json_path_str(json_path(node, "status.capacity"), check->name);
    const struct str left = json_path_str(json_path(node, "status.allocatable"), check->name);
    const bool unmeasured = all.n && !quantity_text_milli(all);
    if (!left.n || unmeasured || quantity_text_milli(left) >= check->min_milli)
        return false;
    ret_failure->reason = "No room for pods";
    ret_failure->since = NULL;
    str_shorten_format(ret_failure->text, sizeof ret_failure->text,
                       "%s: its allocatable %s is %s; lower pods.system_reserved, "
                       "pods.eviction.hard or pods.hugepages",
                       check->failure, check->name, left.p);
    return true;
}

/* A failure lies in the future if the clock has been set back since. */
static bool has_failed_within(const struct json *process, int64_t now_ms, int64_t period_ms)
{
    return json_path_str(process, "lastError").n &&
           (llabs(now_ms - time_text_ms(json_path_str(process, "lastErrorTime"), 0)) < period_ms ||
            str_is(json_path_str(process, "state"), "Restarting"));
}

static bool lists_host_features(const struct json *condition)
{
    return str_is(json_path_str(condition, "reason"), HEALTH_HOST_REASON);
}

bool health_node_lacked_features(const struct json *baseline, const struct json *node)
{
    return has_condition(node, HEALTH_CONTAINERS_FAIL) &&
           lists_host_features(condition_find(node, HEALTH_CONTAINERS_FAIL)) &&
           !json_path_bool(baseline, "hadHostFeatures", false);
}

struct json *health_node_baseline(struct arena *a, const struct json *node,
                                  const struct json *machine)
{
    struct json *baseline = json_new(a, JSON_OBJECT);
    struct failure failure;
    for (const struct check *c = checks; c < checks + CHECK_COUNT; c++)
        if (fails(c, node, &failure))
            json_set_bool(a, json_object_at(a, baseline, "failing"), c->name, true);
    for (const struct json *p = json_first(json_get(machine, "processes")); p; p = p->next)
        if (has_failed_within(p, heartbeat_ms(node, "Ready"), STATUS_DELAY_MS + RECENT_FAILURE_MS))
            json_set_bool(a, json_object_at(a, baseline, "failingProcesses"),
                          json_path_cstr(p, "name"), true);
    const struct json *paths = json_get(health_paths_record(a, node), "working");
    if (paths)
        json_set(a, baseline, "paths", json_clone(a, paths));
    if (!health_node_lacked_features(NULL, node))
        json_set_bool(a, baseline, "hadHostFeatures", true);
    health_devices_record(a, baseline, node, machine);
    return baseline;
}

static bool may_have_failed_before(const struct json *baseline, const struct check *check)
{
    return baseline ? json_get(json_get(baseline, "failing"), check->name) != NULL
                    : cstr_eq(check->name, HEALTH_PODS_DO_NOT_FIT) ||
                          cstr_eq(check->name, HEALTH_PODS_FORBIDDEN);
}

/* The reason of Ready is always KubeletNotReady, as in Kubernetes. */
static bool is_unready_as_containers_fail(const struct json *node)
{
    return str_eq(json_path_str(condition_find(node, "Ready"), "message"),
                  json_path_str(condition_find(node, HEALTH_CONTAINERS_FAIL), "message"));
}

int health_node_compare(const struct json *baseline, const struct json *node,
                        const struct json *machine, struct err *err)
{
    struct failure failure;
    const bool lacked = health_node_lacked_features(baseline, node);
    if (!condition_is_true(node, "Ready") && !(lacked && is_unready_as_containers_fail(node)))
        return err_set(err, E_UNAVAILABLE, "the node is not Ready: %s",
                       json_path_cstr(condition_find(node, "Ready"), "message"));
    for (const struct check *c = checks; c < checks + CHECK_COUNT; c++)
        if (!(lacked && cstr_eq(c->name, HEALTH_CONTAINERS_FAIL)) &&
            !may_have_failed_before(baseline, c) && fails(c, node, &failure))
            return err_set(err, E_UNAVAILABLE, "the node %s", failure.text);
    return health_devices_compare(baseline, machine, err);
}

int health_node_compare_processes(const struct json *baseline, const struct json *processes,
                                  int64_t now_ms, struct err *err)
{
    for (const struct json *p = json_first(processes); p; p = p->next) {
        const char *name = json_path_cstr(p, "name");
        if (has_failed_within(p, now_ms, RECENT_FAILURE_MS) &&
            json_path_i64(p, "restarts", 0) > 1 &&
            !json_get(json_get(baseline, "failingProcesses"), name))
            return err_set(err, E_UNAVAILABLE, "the process %s keeps failing: %s", name,
                           json_path_cstr(p, "lastError"));
    }
    return 0;
}

static struct health_finding about(const struct json *node, bool problem, const char *reason,
                                   const char *since)
{
    return (struct health_finding){{"v1", "Node", node}, problem, reason, since};
}

/* A problem while the condition has that status, and its message says all. */
static void check_condition(struct health_report *r, const struct json *node, const char *type,
                            const char *status, const char *reason)
{
    const struct json *c = condition_find(node, type);
    if (str_is(json_path_str(c, "status"), status) && health_node_renews(node, type))
        health_report_add(r, about(node, true, reason, json_path_cstr(c, "lastTransitionTime")),
                          "%s: %s", json_path_cstr(node, "metadata.name"),
                          json_path_cstr(c, "message"));
}

static void check_software(struct health_report *r, const struct json *node,
                           const struct json *machine)
{
    const char *name = json_path_cstr(node, "metadata.name");
    const char *phase = json_path_cstr(machine, "configuration.phase");
    const char *message = json_path_cstr(machine, "configuration.message");
    const struct json *ignored = condition_find(node, HEALTH_SETTINGS_IGNORED);
    if (has_condition(node, HEALTH_SETTINGS_IGNORED))
        health_report_add(
            r, about(node, true, "Setting ignored", json_path_cstr(ignored, "lastTransitionTime")),
            "%s ignores %s", name, json_path_cstr(ignored, "message"));
    for (const struct json *p = json_first(json_get(machine, "processes")); p; p = p->next) {
        const struct str time = json_path_str(p, "lastErrorTime");
        const bool failing = time_text_ms(time, 0) > r->now_ms || /* the reader's clock may lag */
                             has_failed_within(p, r->now_ms, RECENT_FAILURE_MS);
        const char *stall = health_process_stall(json_path_str(p, "state"));
        if (stall)
            health_report_add(r, about(node, true, "Process unresponsive", NULL),
                              "%s: the process %s %s", name, json_path_cstr(p, "name"), stall);
        if (json_path_str(p, "lastError").n)
            health_report_add(r, about(node, failing, "Process failed", time.p),
                              "%s: the process %s failed at %s (%lld restarts): %s", name,
                              json_path_cstr(p, "name"), time.p,
                              (long long)json_path_i64(p, "restarts", 0),
                              json_path_cstr(p, "lastError"));
    }
    if (json_path_bool(machine, "encryption.tpm", false) &&
        !json_path_bool(machine, "encryption.recoveryPassphrase", false))
        health_report_add(r, about(node, false, "No recovery passphrase", NULL),
                          "%s loses its keys if its TPM is cleared, as by a firmware update: set "
                          "encryption.recovery_passphrase",
                          name);
    for (const struct json *slot = json_first(json_get(machine, "slots")); slot; slot = slot->next)
        if (json_path_bool(slot, "booted", false) && !str_is(json_path_str(slot, "state"), "Good"))
            health_report_add(r, about(node, false, "Release on trial", NULL),
                              "%s: the release that it runs is not confirmed", name);
    if (phase[0] && !cstr_eq(phase, "Confirmed") && !cstr_eq(phase, "Superseded"))
        health_report_add(r, about(node, false, "Configuration change", NULL),
                          "%s: its last configuration change: %s%s%s", name, phase,
                          message[0] ? ": " : "", message);
}

/* Notes, because any tenant can cause them. */
static void check_shared_resources(struct health_report *r, const struct json *node,
                                   const struct json *machine)
{
    for (const struct json *e = json_first(json_get(machine, "exhaustedResources")); e; e = e->next)
        health_report_add(r, about(node, false, "Shared resource exhausted", NULL), "%s: %s",
                          json_path_cstr(node, "metadata.name"), json_cstr(e));
}

static void check_host(struct health_report *r, const struct json *node)
{
    const struct json *c = condition_find(node, HEALTH_CONTAINERS_FAIL);
    struct str rest = json_path_str(c, "message");
    if (!lists_host_features(c) || condition_is_true(node, HEALTH_CONTAINERS_FAIL))
        return;
    for (struct str start = STR(HEALTH_HOST_LACKS); str_starts(rest, start);
         start = STR(HEALTH_HOST_SEPARATOR)) {
        rest = str_make(rest.p + start.n, rest.n - start.n);
        const ptrdiff_t end = str_find(rest, STR(HEALTH_HOST_SEPARATOR));
        const size_t n = end < 0 ? rest.n : (size_t)end;
        health_report_add(r, about(node, false, "Host feature missing", NULL), "%s lacks %.*s",
                          json_path_cstr(node, "metadata.name"), (int)n, rest.p);
        rest = str_make(rest.p + n, rest.n - n);
    }
}

static void check_hardware(struct health_report *r, const struct json *node,
                           const struct json *machine)
{
    const char *name = json_path_cstr(node, "metadata.name");
    for (const struct json *t = json_first(json_get(machine, "temperatures")); t; t = t->next)
        if (json_path_i64(t, "celsius", 0) >= json_path_i64(t, "criticalCelsius", INT64_MAX))
            health_report_add(r, about(node, true, "Overheating", NULL),
                              "%s: %s %s is at the critical temperature of %lld C", name,
                              json_path_cstr(t, "chip"), json_path_cstr(t, "label"),
                              (long long)json_path_i64(t, "celsius", 0));
    for (const struct json *d = json_first(json_get(machine, "dataDisks")); d; d = d->next) {
        const char *phase = json_path_cstr(d, "phase");
        const char *why = json_path_cstr(d, "message");
        const bool lost = cstr_eq(phase, "Missing") || cstr_eq(phase, "Failed");
        const bool degraded = str_is(json_path_str(d, "mirror.state"), "Degraded");
        if (!cstr_eq(phase, "Ready"))
            health_report_add(r, about(node, lost, "Data disk not ready", NULL),
                              "%s: the data disk %s is %s%s%s", name, json_path_cstr(d, "name"),
                              phase, why[0] ? ": " : "", why);
        else if (json_path(d, "mirror.message"))
            health_report_add(r, about(node, degraded, "Mirror not synchronized", NULL),
                              "%s: the mirror of the data disk %s is %s: %s", name,
                              json_path_cstr(d, "name"), json_path_cstr(d, "mirror.state"),
                              json_path_cstr(d, "mirror.message"));
    }
    for (const struct json *d = json_first(json_get(machine, "existingDisks")); d; d = d->next)
        if (!str_is(json_path_str(d, "phase"), "Ready"))
            health_report_add(r, about(node, true, "Existing disk not ready", NULL),
                              "%s: the existing disk %s is %s: %s", name, json_path_cstr(d, "name"),
                              json_path_cstr(d, "phase"), json_path_cstr(d, "message"));
    if (!json_path_bool(machine, "clock.synchronized", true))
        health_report_add(r, about(node, false, "Clock not synchronized", NULL),
                          "%s: the clock is not synchronized", name);
}

static const char *cordon_time(const struct json *node)
{
    const struct json *taint = json_first(json_path(node, "spec.taints"));
    while (taint && !str_is(json_path_str(taint, "key"), "node.kubernetes.io/unschedulable"))
        taint = taint->next;
    return json_path_cstr(taint, "timeAdded");
}

static void check_current(struct health_report *r, const struct json *node,
                          const struct json *machine)
{
    const char *name = json_path_cstr(node, "metadata.name");
    const struct json *ready = condition_find(node, "Ready");
    const struct str boot = json_path_str(machine, "bootID");
    struct failure failure;
    if (json_path_bool(node, "spec.unschedulable", false))
        health_report_add(r, about(node, false, "Cordoned", cordon_time(node)), "%s is cordoned",
                          name);
    if (!condition_is_true(node, "Ready")) { /* all else that it reported is out of date */
        health_report_add(
            r, about(node, true, "NotReady", json_path_cstr(ready, "lastTransitionTime")),
            "%s is not Ready: %s", name, json_path_cstr(ready, "message"));
        return;
    }
    if (boot.n && !str_eq(boot, json_path_str(node, "status.nodeInfo.bootID"))) {
        health_report_add(r, about(node, true, "Not reported", NULL),
                          "%s has not updated its NodeMachine since it booted", name);
        r->awaits_nodes = true;
        return;
    }
    for (const struct check *c = checks; c < checks + CHECK_COUNT; c++)
        if (fails(c, node, &failure))
            health_report_add(r, about(node, true, failure.reason, failure.since), "%s %s", name,
                              failure.text);
    check_software(r, node, machine);
    health_kernel_check(r, node, machine);
    check_condition(r, node, HEALTH_PATHS_CONDITION, "False", "Pod network fails");
    check_hardware(r, node, machine);
    health_volume_encryption_check(r, node);
    check_condition(r, node, HEALTH_VOLUME_MISSING, "True", "Volume data missing");
    check_condition(r, node, HEALTH_OPERATIONS_FAIL, "True", "Reconcile failing");
    check_host(r, node);
    health_ports_check_node(r, node);
    check_shared_resources(r, node, machine);
}

void health_node_check(struct health_report *r, const struct json *node, const struct json *machine)
{
    check_current(r, node, machine);
    health_findings_check(r, node, machine); /* they may be why the node is not Ready */
}
