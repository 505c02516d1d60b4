/* See suspend.h. The record is JSON: bootID, deadlineMilliseconds, reboot and waitsForCluster. */
#include "machine/agent/suspend.h"

#include "kube/machine_api/machine_power.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/json_format.h"
#include "lib/port/file.h"

#define RECORD "suspend"

enum {
    RECORD_MAX_BYTES = 512,
    STEP_MS = 250,
    RETRY_MS = 2000,
    RESPONSE_MS = 1000,       /* for the response to the request to leave the machine */
    POWER_OFF_MS = 10 * 1000, /* of the deadline, for PID 1 */
    POLL_MS = 1000,
    POLL_MS_PER_NODE = 10, /* each response lists all nodes */
    POLL_TIMEOUT_MS = 5000,
    API_GONE_MS = 15 * 1000,
};

static const struct machine_agent_options *options_of(const struct suspend *s)
{
    return machine_agent_options(s->agent);
}

static int64_t now_ms(const struct suspend *s)
{
    return loop_now_ms(options_of(s)->loop);
}

/* ---- the record ---- */

static void save(const struct suspend *s)
{
    struct buf text CLEANUP_BUF;
    struct err err = {0};
    buf_init(&text, RECORD_MAX_BYTES - 2);
    json_format(&text,
                "{\"bootID\":\"%s\",\"deadlineMilliseconds\":%lld,\"reboot\":%s,"
                "\"waitsForCluster\":%s}",
                options_of(s)->boot_id, (long long)s->deadline_ms, s->reboot ? "true" : "false",
                s->waits_for_cluster ? "true" : "false");
    const int rc =
        text.failed ? err_set(&err, E_NOMEM, "out of memory")
                    : file_write_atomic(options_of(s)->dir_fd, RECORD, buf_str(&text), 0600, &err);
    if (rc < 0)
        log_warn("the shutdown would not outlast a restart of this process: %s", err.text);
}

static void load(struct suspend *s)
{
    struct arena a CLEANUP_ARENA;
    struct json *record = NULL;
    struct err err = {0};
    char text[RECORD_MAX_BYTES];
    size_t size = 0;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    int rc = file_read(options_of(s)->dir_fd, RECORD, text, sizeof text, &size, &err);
    if (rc == 0)
        rc = json_parse(&a, str_make(text, size), NULL, &record, &err);
    if (rc < 0 && rc != -E_NOT_FOUND)
        log_err("ignoring the record of a shutdown: %s", err.text);
    if (rc < 0 || !cstr_eq(json_path_cstr(record, "bootID"), options_of(s)->boot_id))
        return;
    s->deadline_ms = json_path_i64(record, "deadlineMilliseconds", 0);
    s->reboot = json_path_bool(record, "reboot", false);
    s->waits_for_cluster = json_path_bool(record, "waitsForCluster", false);
}

/* ---- the other nodes ---- */

static void polled(void *ctx, const struct client_reply *reply)
{
    struct suspend *s = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *shutdown;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    s->poll = NULL;
    s->poll_at_ms = now_ms(s) + POLL_MS;
    if (reply->rc < 0 || json_parse(&a, reply->body, NULL, &shutdown, NULL) < 0)
        return;
    const int64_t interval_ms =
        POLL_MS + POLL_MS_PER_NODE * (int64_t)json_count(json_path(shutdown, "status.nodes"));
    s->api_seen_ms = s->poll_at_ms = now_ms(s) + interval_ms;
    if (json_path_i64(shutdown, "status.stopping", 0))
        return;
    s->waits_for_cluster = false;
    if (options_of(s)->control_plane) /* the others have yet to learn it */
        s->not_before_ms = now_ms(s) + 3 * interval_ms;
}

static void wait_for_cluster(struct suspend *s)
{
    static const struct client_request request = {
        .method = "GET", .path = CLUSTER_SHUTDOWN_PATH, .timeout_ms = POLL_TIMEOUT_MS};
    if (!s->api_seen_ms)
        s->api_seen_ms = now_ms(s);
    if (now_ms(s) - s->api_seen_ms > API_GONE_MS) {
        log_warn("shutdown: the API does not respond, so this node does not wait for the others");
        s->waits_for_cluster = false;
    } else if (!s->poll && now_ms(s) >= s->poll_at_ms &&
               client_do(options_of(s)->client, &request, polled, s, &s->poll) < 0) {
        s->poll = NULL;
    }
}

/* ---- this machine ---- */

static void operation_finished(void *ctx, const struct operation_result *result)
{
    struct suspend *s = ctx;
    if (result->rc == 0)
        return;
    log_warn("cannot %s yet: %s", s->reboot ? "reboot" : "power off", result->message);
    s->under_way = false;
    loop_timer_set(options_of(s)->loop, &s->timer, RETRY_MS);
}

static void go_down(struct suspend *s)
{
    const struct machine_operations *o = &options_of(s)->operations;
    s->under_way = true;
    const int rc = o->request(o->self, s->reboot ? OPERATION_REBOOT : OPERATION_SHUTDOWN, NULL, -1,
                              operation_finished, s);
    if (rc < 0)
        operation_finished(s, &(struct operation_result){.rc = rc, .message = err_text(rc)});
}

static void step(void *ctx)
{
    struct suspend *s = ctx;
    const struct machine_agent_options *o = options_of(s);
    const int64_t left_ms = s->deadline_ms - POWER_OFF_MS - now_ms(s);
    const struct suspend_request request = {left_ms > 0 ? left_ms : 0, s->waits_for_cluster};
    struct err waiting = {0};
    /* Without a kubelet, PID 1 ends whatever runs. */
    const enum suspend_progress progress =
        o->client ? o->suspend_pods(o->ctx, request, &waiting) : SUSPEND_DONE;
    if (progress != s->progress || !cstr_eq(waiting.text, s->waiting.text))
        machine_agent_wake(s->agent, 0);
    s->progress = progress;
    s->waiting = waiting;
    if (progress != SUSPEND_WORKLOADS && s->waits_for_cluster && o->client)
        wait_for_cluster(s);
    const bool is_ready = progress == SUSPEND_DONE && !s->waits_for_cluster;
    if (left_ms <= 0 || (is_ready && now_ms(s) >= s->not_before_ms))
        go_down(s);
    else
        loop_timer_set(o->loop, &s->timer, STEP_MS);
}

void suspend_begin(struct suspend *s, int64_t within_s, bool reboot, bool waits_for_cluster)
{
    const int64_t deadline_ms = now_ms(s) + 1000 * within_s;
    const bool is_first = !s->deadline_ms;
    if (s->under_way)
        return;
    if (is_first || deadline_ms < s->deadline_ms)
        s->deadline_ms = deadline_ms;
    s->reboot = reboot && (is_first || s->reboot);
    s->waits_for_cluster = waits_for_cluster && (is_first || s->waits_for_cluster);
    s->not_before_ms = now_ms(s) + RESPONSE_MS;
    log_info("%s within %lld s; pods start again with the machine",
             s->reboot ? "rebooting" : "powering off",
             (long long)(s->deadline_ms - now_ms(s)) / 1000);
    save(s);
    loop_timer_set(options_of(s)->loop, &s->timer, 0);
}

void suspend_init(struct suspend *s, struct machine_agent *agent)
{
    *s = (struct suspend){.agent = agent};
    loop_timer_init(&s->timer, step, s);
    if (options_of(s)->appliance)
        load(s);
    if (s->deadline_ms)
        loop_timer_set(options_of(s)->loop, &s->timer, 0);
}

void suspend_done(struct suspend *s)
{
    const struct machine_agent_options *o = options_of(s);
    loop_timer_cancel(o->loop, &s->timer);
    o->operations.cancel(o->operations.self, s);
    if (s->poll)
        client_cancel(o->client, s->poll);
}
