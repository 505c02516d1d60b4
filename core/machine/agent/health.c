/* The result of the node's health checks, as one line for its screen. */
#include "kube/health/node.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "machine/agent/parts.h"

enum { RECHECK_MS = 10000 }; /* a process failure stops counting without a change of any object */

struct health {
    struct machine_agent *agent;
    char shown[HEALTH_MESSAGE_BYTES];
};

static const char *describe_healthy(struct arena *a, const struct json *status)
{
    static const char *const subjects[] = {"release", "configuration"};
    for (size_t i = 0; i < sizeof subjects / sizeof subjects[0]; i++) {
        const struct json *change = json_get(status, subjects[i]);
        if (!str_is(json_path_str(change, "phase"), "Trial"))
            continue;
        const char *check = json_path_cstr(change, "message");
        const char *line = arena_printf(a, "a new %s is on trial%s%.500s", subjects[i],
                                        check[0] ? ": " : "", check);
        return line ? line : "on trial";
    }
    return "ok";
}

/* The screen cuts a long line, so the count needs room of its own. */
static const char *describe_problems(struct arena *a, const struct health_report *report)
{
    const size_t count = json_count(report->problems);
    const char *first = health_report_first(report);
    const char *line =
        count > 1 ? arena_printf(a, "%.300s (and %zu more)", first, count - 1) : NULL;
    return line ? line : first;
}

static void sync_health(void *self, const struct json *machine, const struct json *node)
{
    struct health *h = self;
    const struct machine_agent_options *o = machine_agent_options(h->agent);
    CLEANUP_ARENA struct arena a;
    struct health_report report;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!o->show_health)
        return;
    health_report_init(&report, &a, loop_realtime_ns(o->loop) / 1000000);
    /* The API may not have the findings, as when the disk of its store has failed. */
    struct json *findings = machine_agent_get_status(h->agent, &a, "findings");
    struct json *status = json_get(machine, "status");
    if (findings) {
        status = status ? json_clone(&a, status) : json_new(&a, JSON_OBJECT);
        json_set(&a, status, "findings", findings);
    }
    health_node_check(&report, node, status);
    const bool healthy = !a.failed && !json_count(report.problems);
    const char *line = healthy ? describe_healthy(&a, json_get(machine, "status"))
                               : describe_problems(&a, &report);
    if (a.failed || json_count(report.problems) > report.unacknowledged)
        machine_agent_wake(h->agent, RECHECK_MS);
    if (cstr_eq(line, h->shown))
        return;
    STR_MUST_COPY(h->shown, sizeof h->shown, str_of(line));
    o->show_health(o->ctx, line);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct health *h = mem_zalloc(sizeof *h);
    if (!h)
        return -E_NOMEM;
    h->agent = agent;
    *ret_self = h;
    return 0;
}

const struct machine_part machine_part_health = {
    .name = "health", .start = start, .sync = sync_health, .stop = mem_free};
