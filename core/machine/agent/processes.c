/* status.processes and status.exhaustedResources, from the supervisor's reports. */
#include <ctype.h>

#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/ascii.h"
#include "lib/codec/time.h"
#include "machine/agent/parts.h"
#include "machine/agent/throttle.h"

enum { SETTLE_MS = 1000 }; /* a restart takes several reports, but only one write */

struct processes {
    struct throttle status, exhausted; /* separate, so that tenants cannot delay the first */
    struct arena arena;
    struct json *latest, *latest_exhausted;
    struct loop_timer settle;
};

struct json *machine_process_json(struct arena *a, const struct process_report *p)
{
    struct json *process = json_new(a, JSON_OBJECT);
    char time[TIME_TEXT], state[16];
    if (p->last_error.n) {
        time_format((int64_t)p->last_error_s * 1000000, time);
        json_set_str(a, process, "lastError", p->last_error);
        json_set_cstr(a, process, "lastErrorTime", time);
    }
    str_shorten(state, sizeof state, p->state);
    state[0] = (char)toupper((unsigned char)state[0]);
    json_set_str(a, process, "name", p->name);
    json_set_i64(a, process, "restarts", (int64_t)p->restarts);
    json_set_cstr(a, process, "state", state);
    return process;
}

static void add_exhausted(struct arena *a, struct json *list, struct str lines)
{
    char text[REPORT_POOLS_BYTES];
    for (struct str line; str_split(&lines, '\n', &line) && line.n;) {
        ascii_copy(text, sizeof text, line);
        json_append(a, list, json_new_cstr(a, text));
    }
}

static void settled(void *ctx)
{
    struct processes *p = ctx;
    if (!p->arena.failed) {
        throttle_set(&p->status, p->latest);
        throttle_set(&p->exhausted, json_count(p->latest_exhausted) ? p->latest_exhausted : NULL);
    }
    arena_done(&p->arena);
    arena_init(&p->arena, LIMIT_RECONCILE_ARENA);
}

static void take_report(void *self, const struct machine_report *report)
{
    struct processes *p = self;
    arena_clear(&p->arena);
    p->latest = json_new(&p->arena, JSON_ARRAY);
    p->latest_exhausted = json_new(&p->arena, JSON_ARRAY);
    for (size_t i = 0; i < report->process_count; i++) {
        json_append(&p->arena, p->latest, machine_process_json(&p->arena, &report->processes[i]));
        add_exhausted(&p->arena, p->latest_exhausted, report->processes[i].pools);
    }
    if (!loop_timer_armed(&p->settle))
        loop_timer_set(machine_agent_options(p->status.agent)->loop, &p->settle, SETTLE_MS);
}

static int start(struct machine_agent *agent, void **ret_self)
{
    struct processes *p = mem_zalloc(sizeof *p);
    if (!p)
        return -E_NOMEM;
    throttle_init(&p->status, agent, "processes");
    throttle_init(&p->exhausted, agent, "exhaustedResources");
    arena_init(&p->arena, LIMIT_RECONCILE_ARENA);
    loop_timer_init(&p->settle, settled, p);
    *ret_self = p;
    return 0;
}

static void stop(void *self)
{
    struct processes *p = self;
    loop_timer_cancel(machine_agent_options(p->status.agent)->loop, &p->settle);
    throttle_done(&p->status);
    throttle_done(&p->exhausted);
    arena_done(&p->arena);
    mem_free(p);
}

const struct machine_part machine_part_processes = {
    .name = "processes", .start = start, .report = take_report, .stop = stop};
