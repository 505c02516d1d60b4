/* The part of call.h that is linked into the simulated program. */
#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/agent/agent.h"
#include "machine/agent/reset.h"
#include "node/kubelet/node.h"
#include "tests/sim/appliance/call.h"
#include "tests/sim/world/guest.h"

#include "keelson_version.h"

enum { VERSION_BYTES = 64, MAX_PENDING = 8 };

/* Replaces that of lib/base/version.h. It has no commit, so that a seed keeps its meaning. */
char keelson_version[VERSION_BYTES] = KEELSON_RELEASE;

static bool is_appliance;
static struct loop *loop;
static const struct json *settings;
static struct machine_operations of_host;

static struct pending {
    struct appliance_call call;
    struct loop_timer timer;
    operation_done_fn *done; /* NULL: unused */
    void *ctx;
} pending[MAX_PENDING];

__attribute__((constructor)) static void read_release(void)
{
    char text[VERSION_BYTES];
    size_t size;
    is_appliance = file_read(FILE_HERE, BOOTED_RELEASE_FILE, text, sizeof text, &size, NULL) == 0;
    if (is_appliance)
        str_shorten(keelson_version, sizeof keelson_version, str_make(text, size));
}

static void respond(void *ctx)
{
    struct pending *p = ctx;
    const struct pending copy = *p;
    if (p->call.running) {
        p->call.arguments = NULL;
        world_call(APPLIANCE_CALL, &p->call);
        loop_timer_set(loop, &p->timer, p->call.delay_ms);
        return;
    }
    p->done = NULL;
    copy.done(copy.ctx, &copy.call.result);
}

static void respond_for_host(void *ctx, const struct operation_result *of_operation)
{
    struct pending *p = ctx;
    CLEANUP_ARENA struct arena a;
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    p->call.result = *of_operation;
    if (of_operation->body) {
        struct json *body = json_clone(&a, of_operation->body);
        for (const struct json *m = json_first(p->call.addition); m; m = m->next)
            json_set_key(&a, body, m->key, json_clone(&a, m));
        p->call.result.body = body;
    }
    respond(p);
}

static int request(void *self, enum machine_operation operation, const struct json *arguments,
                   int fd, operation_done_fn *done, void *ctx)
{
    struct appliance_call call = {
        .operation = operation, .arguments = arguments, .settings = settings, .result.fd = -1};
    struct pending *p = pending;
    const bool served = world_call(APPLIANCE_CALL, &call);
    if (!served && !call.addition)
        return of_host.request(self, operation, arguments, fd, done, ctx);
    for (; p->done; p++)
        ASSERT(p + 1 < pending + MAX_PENDING);
    *p = (struct pending){.call = call, .done = done, .ctx = ctx};
    loop_timer_init(&p->timer, respond, p);
    if (served) {
        loop_timer_set(loop, &p->timer, call.delay_ms);
        return 0;
    }
    const int rc = of_host.request(self, operation, arguments, fd, respond_for_host, p);
    if (rc < 0)
        p->done = NULL;
    return rc;
}

static void cancel(void *self, void *ctx)
{
    of_host.cancel(self, ctx);
    for (struct pending *p = pending; p < pending + MAX_PENDING; p++)
        if (p->done && p->ctx == ctx) {
            of_host.cancel(self, p);
            loop_timer_cancel(loop, &p->timer);
            p->done = NULL;
        }
}

static struct machine_operations intercept(struct loop *of_role, struct machine_operations real)
{
    loop = of_role;
    of_host = real;
    return is_appliance ? (struct machine_operations){request, cancel, real.self} : real;
}

typeof(machine_agent_new) __real_machine_agent_new, __wrap_machine_agent_new;
typeof(node_new) __real_node_new, __wrap_node_new;

int __wrap_machine_agent_new(const struct machine_agent_options *options,
                             struct machine_agent **ret_agent)
{
    struct machine_agent_options o = *options;
    o.appliance = is_appliance;
    settings = o.settings;
    o.operations = intercept(o.loop, o.operations);
    return __real_machine_agent_new(&o, ret_agent);
}

int __wrap_node_new(const struct node_options *options, struct node **ret_node, struct err *err)
{
    struct node_options o = *options;
    o.operations = intercept(o.loop, o.operations);
    o.leaving = is_appliance && reset_is_recorded(o.data_fd);
    return __real_node_new(&o, ret_node, err);
}
