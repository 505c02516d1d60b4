/* The agent as its parts see it, with a simulated clock. A test includes this once, and so does not
 * link core/machine/agent/agent.c. JSON is written with ' for ". */
#ifndef TESTS_UNIT_MACHINE_FAKE_AGENT_H
#define TESTS_UNIT_MACHINE_FAKE_AGENT_H

#include <stdio.h>

#include "tests/lib/tree.h"

#include "machine/agent/parts.h"
#include "tests/unit/kube/client/script.h"

struct machine_agent {
    struct script script;
    struct machine_agent_options options;
    struct json *status;
    unsigned changes; /* of the status */
    unsigned warnings;
    unsigned requests[OPERATION__COUNT];
    enum machine_operation running; /* the request that awaits fake_respond */
    struct json *arguments;
    operation_done_fn *done;
    void *done_ctx;
};

static struct machine_agent fake;

const struct machine_agent_options *machine_agent_options(const struct machine_agent *agent)
{
    return &agent->options;
}

void machine_agent_wake(struct machine_agent *agent, int64_t delay_ms)
{
    (void)agent;
    (void)delay_ms;
}

void machine_agent_set_status(struct machine_agent *agent, const char *member,
                              const struct json *value)
{
    const struct json *old = json_get(agent->status, member);
    if (old && value ? json_equal(old, value) : old == value)
        return;
    agent->changes++;
    json_remove(agent->status, member);
    if (value)
        json_set(&arena, agent->status, member, json_clone(&arena, value));
}

struct json *machine_agent_get_status(struct machine_agent *agent, struct arena *a,
                                      const char *member)
{
    const struct json *value = json_get(agent->status, member);
    return value ? json_clone(a, value) : NULL;
}

void machine_agent_event(struct machine_agent *agent, bool warning, const char *reason,
                         const char *fmt, ...)
{
    (void)reason;
    (void)fmt;
    agent->warnings += warning;
}

static int fake_request(void *self, enum machine_operation operation, const struct json *arguments,
                        int fd, operation_done_fn *done, void *ctx)
{
    (void)self;
    (void)fd;
    assert_int_equal(fake.running, OPERATION_NONE);
    fake.requests[operation]++;
    fake.running = operation;
    fake.arguments = arguments ? json_clone(&arena, arguments) : NULL;
    fake.done = done;
    fake.done_ctx = ctx;
    return 0;
}

static void fake_cancel(void *self, void *ctx)
{
    (void)self;
    if (ctx == fake.done_ctx)
        fake.running = OPERATION_NONE;
}

static inline void fake_respond(enum machine_operation operation, int rc, const struct json *body)
{
    assert_int_equal(fake.running, operation);
    fake.running = OPERATION_NONE;
    fake.done(fake.done_ctx, &(struct operation_result){rc, rc ? err_text(rc) : "", body, -1});
}

static struct json *tree(const char *fmt, ...) PRINTF_LIKE(1, 2);
static struct json *tree(const char *fmt, ...)
{
    char text[2048];
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(text, sizeof text, fmt, ap);
    va_end(ap);
    for (char *quote = text; (quote = strchr(quote, '\''));)
        *quote = '"';
    return parse(text);
}

static void fake_open(void)
{
    memset(&fake, 0, sizeof fake);
    script_init(&fake.script);
    fake.status = json_new(&arena, JSON_OBJECT);
    fake.options = (struct machine_agent_options){
        .loop = fake.script.loop,
        .operations = {.request = fake_request, .cancel = fake_cancel},
        .appliance = true};
}

#endif
