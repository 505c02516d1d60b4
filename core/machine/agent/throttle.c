/* See throttle.h. */
#include "machine/agent/throttle.h"

#include "lib/base/limits.h"
#include "lib/base/log.h"

static void publish(void *ctx)
{
    struct throttle *t = ctx;
    struct loop *loop = machine_agent_options(t->agent)->loop;
    struct arena a CLEANUP_ARENA;
    struct json *value;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    if (!t->latest || cstr_eq(t->latest, t->published))
        return;
    int64_t now = loop_now_ms(loop), debt_ms = t->refilled_ms > now ? t->refilled_ms - now : 0;
    int64_t wait_ms = debt_ms - (int64_t)(THROTTLE_BURST - 1) * THROTTLE_INTERVAL_MS;
    if (wait_ms > 0 || json_parse(&a, str_of(t->latest), NULL, &value, NULL) < 0) {
        loop_timer_set(loop, &t->timer, wait_ms > 0 ? wait_ms : THROTTLE_INTERVAL_MS);
        return;
    }
    t->refilled_ms = now + debt_ms + THROTTLE_INTERVAL_MS;
    machine_agent_set_status(t->agent, t->member, json_absent(value) ? NULL : value);
    mem_free(t->published);
    t->published = t->latest;
    t->latest = NULL;
}

void throttle_set(struct throttle *t, const struct json *value)
{
    struct buf text CLEANUP_BUF;
    size_t size;
    buf_init(&text, LIMIT_OBJECT_BYTES);
    json_write(&text, value);
    mem_free(t->latest);
    t->latest = NULL;
    if (t->published && str_is(buf_str(&text), t->published))
        return;
    if (!(t->latest = buf_take(&text, &size)))
        log_err("status.%s of this node's NodeMachine: out of memory", t->member);
    publish(t);
}

void throttle_init(struct throttle *t, struct machine_agent *agent, const char *member)
{
    *t = (struct throttle){.agent = agent, .member = member};
    loop_timer_init(&t->timer, publish, t);
}

void throttle_done(struct throttle *t)
{
    loop_timer_cancel(machine_agent_options(t->agent)->loop, &t->timer);
    mem_free(t->published);
    mem_free(t->latest);
}
