/* See machine_report.h. */
#include "lib/ipc/machine_report.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/little_endian.h"
#include "lib/loop/liveness.h"

enum {
    TAG_CLOCK_SOURCE = TAG_STEP_FIRST,
    TAG_CLOCK_OFFSET_NS,
    TAG_DEVICE_CHANGES,
    TAG_REMOVED,
    TAG_NETWORK_PROBLEMS,
    TAG_PROCESS_NAME, /* begins a process; the tags below belong to it */
    TAG_PROCESS_STATE,
    TAG_PROCESS_RESTARTS,
    TAG_PROCESS_ERROR,
    TAG_PROCESS_ERROR_S,
    TAG_PROCESS_LATE,
    TAG_PROCESS_WAS_STUCK,
    TAG_PROCESS_POOLS,
};

enum { SILENCE_TICK_MS = 2 * LIVENESS_TICK_MS }; /* so that the timer never fires between pings */

void machine_report_health(struct role_env *env, const char *line)
{
    unsigned char buffer[512];
    char text[320];
    struct imsg_out m;
    str_shorten(text, sizeof text, str_of(line));
    imsg_begin(&m, buffer, sizeof buffer, MSG_REPORT, 0);
    imsg_put_cstr(&m, TAG_TEXT, text);
    role_env_send(env, &m);
}

void machine_report_pools(void *env, struct str text)
{
    unsigned char buffer[REPORT_POOLS_BYTES + 64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_REPORT, 0);
    imsg_put(&m, TAG_VALUE, text);
    role_env_send(env, &m);
}

void machine_report_request(struct role_env *env)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_REPORT, 0);
    role_env_send(env, &m);
}

void machine_report_store(struct role_env *env, enum start_msg_type type, uint64_t value)
{
    unsigned char buffer[64];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    imsg_put_u64(&m, TAG_VALUE, value);
    role_env_send(env, &m);
}

enum role_id machine_report_role(const struct process_report *p)
{
    char name[16];
    return str_copy(name, sizeof name, p->name) ? role_find(name) : ROLE_NONE;
}

static void deliver(struct machine_report_watch *w, struct str fields)
{
    struct machine_report report;
    machine_report_get(&(struct imsg_in){.fields = fields}, &report);
    if (w->silent_ms >= LIVENESS_REPORT_MS && report.process_count < REPORT_PROCESSES_MAX)
        report.processes[report.process_count++] = (struct process_report){
            .name = str_of(role_get(ROLE_INIT)->name), .state = STR(REPORT_UNRESPONSIVE)};
    w->fn(w->ctx, &report);
}

void machine_report_repeat(struct machine_report_watch *w)
{
    if (buf_len(&w->last))
        deliver(w, buf_str(&w->last));
}

static void supervisor_silent(void *ctx)
{
    struct machine_report_watch *w = ctx;
    w->silent_ms += SILENCE_TICK_MS;
    if (w->silent_ms < LIVENESS_REPORT_MS)
        loop_timer_set(w->env->loop, &w->timer, SILENCE_TICK_MS);
    else
        machine_report_repeat(w);
}

static void received(void *ctx, const struct imsg_in *m)
{
    struct machine_report_watch *w = ctx;
    const bool was_silent = w->silent_ms >= LIVENESS_REPORT_MS;
    w->silent_ms = 0;
    loop_timer_set(w->env->loop, &w->timer, SILENCE_TICK_MS);
    if (m->type == MSG_REPORT) {
        buf_clear(&w->last);
        buf_append_str(&w->last, m->fields);
        deliver(w, m->fields);
        machine_report_request(w->env);
    } else if (was_silent) {
        machine_report_repeat(w);
    }
}

void machine_report_watch(struct machine_report_watch *w, struct role_env *env,
                          machine_report_fn *fn, void *ctx)
{
    *w = (struct machine_report_watch){.env = env, .fn = fn, .ctx = ctx};
    buf_init(&w->last, LIMIT_IMSG_BYTES);
    loop_timer_init(&w->timer, supervisor_silent, w);
    env->report_fn = received;
    env->report_ctx = w;
    machine_report_request(env);
}

void machine_report_unwatch(struct machine_report_watch *w)
{
    if (!w->env)
        return;
    w->env->report_fn = NULL;
    loop_timer_cancel(w->env->loop, &w->timer);
    buf_done(&w->last);
}

void machine_report_put(struct imsg_out *m, const struct machine_report *report)
{
    imsg_put(m, TAG_CLOCK_SOURCE, report->clock_source);
    imsg_put_u64(m, TAG_CLOCK_OFFSET_NS, (uint64_t)report->clock_offset_ns);
    imsg_put_u64(m, TAG_DEVICE_CHANGES, report->device_changes);
    imsg_put_u64(m, TAG_REMOVED, report->removed);
    imsg_put(m, TAG_NETWORK_PROBLEMS, report->network_problems);
    for (size_t i = 0; i < report->process_count; i++) {
        const struct process_report *p = &report->processes[i];
        imsg_put(m, TAG_PROCESS_NAME, p->name);
        imsg_put(m, TAG_PROCESS_STATE, p->state);
        imsg_put_u64(m, TAG_PROCESS_RESTARTS, p->restarts);
        imsg_put(m, TAG_PROCESS_ERROR, p->last_error);
        imsg_put_u64(m, TAG_PROCESS_ERROR_S, p->last_error_s);
        imsg_put_u64(m, TAG_PROCESS_LATE, p->late);
        if (p->was_stuck)
            imsg_put(m, TAG_PROCESS_WAS_STUCK, STR(""));
        if (p->pools.n)
            imsg_put(m, TAG_PROCESS_POOLS, p->pools);
    }
}

static uint64_t number_of(struct str bytes)
{
    return bytes.n == 8 ? le_get((const uint8_t *)bytes.p, 8) : 0;
}

static void get_process_field(struct process_report *p, uint8_t tag, struct str bytes)
{
    if (tag == TAG_PROCESS_STATE)
        p->state = bytes;
    else if (tag == TAG_PROCESS_RESTARTS)
        p->restarts = number_of(bytes);
    else if (tag == TAG_PROCESS_ERROR)
        p->last_error = bytes;
    else if (tag == TAG_PROCESS_ERROR_S)
        p->last_error_s = number_of(bytes);
    else if (tag == TAG_PROCESS_LATE)
        p->late = number_of(bytes);
    else if (tag == TAG_PROCESS_WAS_STUCK)
        p->was_stuck = true;
    else if (tag == TAG_PROCESS_POOLS)
        p->pools = bytes;
}

void machine_report_get(const struct imsg_in *m, struct machine_report *ret_report)
{
    struct machine_report *r = ret_report;
    struct imsg_cursor at = {0};
    struct str bytes;
    uint8_t tag;
    *r = (struct machine_report){0};
    while (imsg_next(m, &at, &tag, &bytes)) {
        if (tag == TAG_CLOCK_SOURCE)
            r->clock_source = bytes;
        else if (tag == TAG_CLOCK_OFFSET_NS)
            r->clock_offset_ns = (int64_t)number_of(bytes);
        else if (tag == TAG_DEVICE_CHANGES)
            r->device_changes = number_of(bytes);
        else if (tag == TAG_REMOVED)
            r->removed = number_of(bytes);
        else if (tag == TAG_NETWORK_PROBLEMS)
            r->network_problems = bytes;
        else if (tag == TAG_PROCESS_NAME && r->process_count < REPORT_PROCESSES_MAX)
            r->processes[r->process_count++].name = bytes;
        else if (r->process_count)
            get_process_field(&r->processes[r->process_count - 1], tag, bytes);
    }
}
