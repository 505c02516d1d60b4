/* See host_check.h. */
#include "drivers/runtime/host_check.h"

#include <unistd.h>

#include "lib/base/backoff.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"

enum { PENDING_MS = 2000, PERIOD_MS = 10 * 1000, DEADLINE_MS = 60 * 1000 };
enum { PROBLEM_RETRY_MAX_MS = 60 * 1000, NOTE_RETRY_MAX_MS = 5 * 60 * 1000 };

struct host_check {
    struct host_check_options o;
    struct loop_timer timer;
    struct backoff backoff;
    int64_t retry_ms; /* no worker starts before this time */
    uint64_t untried, in_worker;
    bool pending;
    char *findings;
};

static void load_causes(const struct host_check *c, struct host_causes *ret_causes)
{
    struct str rest = str_of(c->findings), cause;
    *ret_causes = (struct host_causes){0};
    for (int id = 0; id < HOST_FEATURES && str_split(&rest, '\n', &cause); id++)
        str_shorten(ret_causes->of[id], HOST_CAUSE_BYTES, cause);
}

static void log_changes(const char *before, const char *now)
{
    const uint64_t was = host_features_missing(before), is = host_features_missing(now);
    CLEANUP_BUF struct buf text;
    buf_init(&text, HOST_DESCRIPTION_BYTES);
    host_features_describe(now, is & ~was, "\n", &text);
    for (struct str rest = buf_str(&text), line; rest.n && str_split(&rest, '\n', &line);)
        log_warn("this host lacks " STR_FMT, STR_ARG(line));
    for (enum host_feature_id id = 0; id < HOST_FEATURES; id++)
        if (was & ~is & HOST_BIT(id))
            log_info("this host now has %s", host_feature_get(id)->name);
}

/* Adds the cheap probes' results. True: the findings have changed. */
static bool complete(struct host_check *c, struct host_causes *causes)
{
    CLEANUP_BUF struct buf text;
    buf_init(&text, HOST_DESCRIPTION_BYTES);
    host_probes_run(&c->o.target, c->o.features & ~host_probes_isolated(), causes);
    for (int id = 0; id < HOST_FEATURES; id++)
        buf_printf(&text, "%s\n", causes->of[id]);
    char *now =
        text.failed || cstr_eq(buf_cstr(&text), c->findings) ? NULL : mem_strdup(buf_cstr(&text));
    if (!now)
        return false;
    log_changes(c->findings, now);
    mem_free(c->findings);
    c->findings = now;
    return true;
}

static void publish(struct host_check *c, struct host_causes *causes)
{
    if (!complete(c, causes) && !c->pending)
        return;
    c->pending = false;
    c->o.changed(c->o.ctx);
}

static int probe(void *ctx, struct worker_output *out)
{
    const struct host_check *c = ctx;
    struct host_causes causes;
    const int kept[] = {c->o.target.cgroup_fd, c->o.target.pods_fd, c->o.target.kubelet_pods_fd};
    worker_keep_fds(out, kept, sizeof kept / sizeof kept[0]);
    load_causes(c, &causes);
    host_probes_run(&c->o.target, c->in_worker, &causes);
    out->fd_count = 1;
    return file_memory("causes", str_make(&causes, sizeof causes), out->fds, &out->err);
}

static void probed(void *ctx, const struct worker_output *out)
{
    struct host_check *c = ctx;
    struct host_causes causes;
    if (out->rc == 0 && pread(out->fds[0], &causes, sizeof causes, 0) == sizeof causes) {
        c->untried &= ~c->in_worker;
    } else {
        load_causes(c, &causes);
        log_warn("cannot try the host's features: %s", out->err.text);
    }
    if (out->rc == 0)
        close(out->fds[0]);
    if (out->rc == -E_UNSUPPORTED || out->rc == -E_PERM) /* a filter denies clone3 */
        str_shorten(causes.of[HOST_NAMESPACES], HOST_CAUSE_BYTES, str_of(out->err.text));
    c->in_worker = 0;
    publish(c, &causes);
}

/* A serious finding may hide others, so then all are tried again. */
static void start_worker(struct host_check *c)
{
    const int64_t now_ms = loop_now_ms(c->o.workers->loop);
    const uint64_t missing = host_features_missing(c->findings);
    const bool serious = missing & host_features_of_severity(HOST_PROBLEM);
    const uint64_t due = (serious ? c->o.features : missing | c->untried) & host_probes_isolated();
    if (!due || c->in_worker || now_ms < c->retry_ms)
        return;
    c->in_worker = due;
    c->retry_ms = now_ms + backoff_next(&c->backoff, PERIOD_MS,
                                        serious ? PROBLEM_RETRY_MAX_MS : NOTE_RETRY_MAX_MS);
    worker_start(
        c->o.workers,
        &(struct worker_job){.deadline_ms = DEADLINE_MS, .fn = probe, .done = probed, .ctx = c});
}

static void on_timer(void *ctx)
{
    struct host_check *c = ctx;
    struct host_causes causes;
    loop_timer_set(c->o.workers->loop, &c->timer, PERIOD_MS);
    load_causes(c, &causes);
    publish(c, &causes);
    start_worker(c);
}

int host_check_new(const struct host_check_options *o, struct host_check **ret_check)
{
    struct host_check *c = mem_alloc(sizeof *c);
    if (!c)
        return -E_NOMEM;
    *c = (struct host_check){.o = *o, .untried = o->features, .pending = true};
    loop_timer_init(&c->timer, on_timer, c);
    *ret_check = c;
    start_worker(c);
    loop_timer_set(o->workers->loop, &c->timer, c->in_worker ? PENDING_MS : 0);
    return 0;
}

void host_check_free(struct host_check *c)
{
    if (!c)
        return;
    loop_timer_cancel(c->o.workers->loop, &c->timer);
    mem_free(c->findings);
    mem_free(c);
}

void host_check_add(struct host_check *c, enum host_feature_id id)
{
    if (!c || c->o.features & HOST_BIT(id))
        return;
    c->o.features |= HOST_BIT(id);
    c->untried |= HOST_BIT(id);
    c->retry_ms = 0;
    start_worker(c);
}

bool host_check_is_pending(const struct host_check *c)
{
    return c && c->pending;
}

const char *host_check_findings(const struct host_check *c)
{
    return c && c->findings ? c->findings : "";
}
