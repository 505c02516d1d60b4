/*
 * Connects the fake runtime of tests/sim/runtime to this machine, and adds the uploaded release,
 * the defects and the fault points to it.
 */
#include <signal.h>

#include "lib/ipc/runtime_serve.h"
#include "lib/release/manifest.h"
#include "tests/sim/boot/process.h"
#include "tests/sim/runtime/fake.h"
#include "tests/sim/runtime/host/containers.h"
#include "tests/sim/world/guest.h"
#include "tests/sim/world/world.h"

#define RELEASE_IMAGE_ID "sha256:" LAYER_DIGEST

static const struct runtime_ops *fake;

long world_call(int operation, void *argument)
{
    const struct table_request *r = argument;
    if (operation == TABLE_SIGNAL && r->signal == SIGKILL && r->container == runtime_workload())
        machine.workload_killed = true;
    return containers_call(0, operation, argument);
}

int64_t world_realtime_ns(int number)
{
    (void)number;
    return START_S * SECOND + sim.now_ns;
}

void world_write(int number, const char *path, struct str content)
{
    (void)number;
    fs_put(machine.root, path, content);
}

void world_remove(int number, const char *path)
{
    (void)number;
    fs_link(machine.root, path, NULL);
}

/* The runtime reads files only to copy volumes, and this machine has no claims. */
const char *const *world_list(int number, const char *path)
{
    static const char *const none[] = {NULL};
    (void)number, (void)path;
    return none;
}

struct str world_read(int number, const char *path)
{
    (void)number;
    sim_fail("the runtime reads %s", path);
}

const struct fake_container *runtime_workload(void)
{
    const struct fake_container *c = NULL;
    while ((c = containers_next(0, c)) && !cstr_eq(c->name, WORKLOAD))
        continue;
    return c;
}

int runtime_pod_count(void)
{
    const struct fake_pod *pods = containers_table(0)->pods;
    int count = 0;
    for (int i = 0; i < TABLE_PODS; i++)
        count += pods[i].alive;
    return count;
}

static void signal_all(int signal)
{
    for (struct fake_container *c = NULL; (c = containers_next(0, c));)
        world_call(TABLE_SIGNAL, &(struct table_request){.container = c, .signal = signal});
}

void runtime_end_containers(int grace_ms)
{
    const int64_t end_ms = now_ms() + grace_ms;
    signal_all(SIGTERM);
    while (containers_next(0, NULL) && now_ms() < end_ms)
        kernel_sleep_until(now_ms() + 100);
    signal_all(SIGKILL);
}

static void get_image(void *self, const char *name, runtime_image_fn *done, void *ctx)
{
    const struct runtime_image image = {
        .id = RELEASE_IMAGE_ID,
        .repo_digest = "",
        .names = (const char *const[]){name, NULL},
        .config_json = STR("{\"rootfs\":{\"diff_ids\":[\"sha256:" LAYER_DIGEST "\"]}}")};
    if (!str_starts(str_of(name), STR(RELEASE_IMAGE_PREFIX)))
        fake->image_get(self, name, done, ctx);
    else if (world.uploaded)
        done(ctx, &(struct runtime_result){0, ""}, &image);
    else
        done(ctx, &(struct runtime_result){-E_NOT_FOUND, "no such image"}, NULL);
}

static void remove_image(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    world.uploaded &= !cstr_eq(id, RELEASE_IMAGE_ID);
    fake->image_remove(self, id, done, ctx);
}

static void set_up_network(void *self, const struct runtime_network *network, runtime_done_fn *done,
                           void *ctx)
{
    if (has_defect(DEFECT_NOT_READY))
        fake_respond(done, ctx, -E_IO);
    else
        fake->network_setup(self, network, done, ctx);
}

static void create_container(void *self, const struct runtime_container *c, runtime_done_fn *done,
                             void *ctx)
{
    if (has_defect(DEFECT_WORKLOAD) && cstr_eq(c->name, WORKLOAD))
        fake_respond(done, ctx, -E_IO);
    else
        fake->container_create(self, c, done, ctx);
}

static void start_container(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    /* If pods fail even before a configuration is tried, its trial omits them by design. */
    const bool precedes_revert = scenario->max_pods && scenario->cause;
    if (has_defect(DEFECT_FREEZE))
        kernel_freeze();
    if (has_defect(DEFECT_PODS) || machine.max_pods == BAD_MAX_PODS ||
        loader_has_passed(NO_PODS_ARGUMENT) ||
        (!precedes_revert && fault_point(POINT_CALL, "start", "a container")))
        done(ctx, &(struct runtime_result){-E_IO, START_ERROR});
    else
        fake->container_start(self, id, done, ctx);
}

static void kill_container(void *self, const char *id, int signal, uint8_t stop_reason,
                           runtime_done_fn *done, void *ctx)
{
    if (signal && fault_point(POINT_CALL, "signal", "a container")) {
        machine.signal_lost = true;
        process_exit(SIGKILL);
    }
    fake->container_kill(self, id, signal, stop_reason, done, ctx);
}

static void starting(int number, const struct fake_container *c)
{
    (void)number;
    if (cstr_eq(c->name, WORKLOAD))
        REQUIRE(!runtime_workload(), "two containers of the workload run");
    else
        world.new_release_probed |= cstr_eq(running_version, NEW_VERSION);
}

typeof(runtime_serve_new) __real_runtime_serve_new, __wrap_runtime_serve_new;
int __wrap_runtime_serve_new(struct loop *loop, struct runtime runtime,
                             struct runtime_serve **ret_serve)
{
    static struct runtime_ops ops;
    fake = runtime.ops;
    ops = *fake;
    ops.image_get = get_image;
    ops.image_remove = remove_image;
    ops.network_setup = set_up_network;
    ops.container_create = create_container;
    ops.container_start = start_container;
    ops.container_kill = kill_container;
    containers_observe(&(struct container_hooks){.starting = starting});
    return __real_runtime_serve_new(loop, (struct runtime){&ops, runtime.self}, ret_serve);
}
