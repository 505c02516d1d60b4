/* The `node` process: the real machine agent, with a model of the kubelet and the runtime. */
#include <fcntl.h>

#include "drivers/loop/epoll.h"
#include "kernel-glue/boot/spawn.h"
#include "link/operation.h"
#include "machine/parts.h"
#include "machine/reset.h"
#include "tests/sim/boot/process.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

enum { REGISTER_MS = 1000, TERMINATE_MS = 3000 };

struct node {
    struct role_env env;
    struct operation_client operations;
    struct machine_agent *agent;
    struct loop *loop;
    struct client *client;
    struct loop_timer registration, termination;
    bool pods_terminated, shutting_down;
};

static int start_nothing(struct machine_agent *agent, void **ret_self)
{
    return 0;
}

/* The parts that take no part in a boot. */
const struct machine_part machine_part_hardware = {.start = start_nothing},
                          machine_part_processes = {.start = start_nothing},
                          machine_part_revocations = {.start = start_nothing},
                          machine_part_encryption = {.start = start_nothing},
                          machine_part_data_disks = {.start = start_nothing};

static void get_image(void *self, const char *name, runtime_image_fn *done, void *ctx)
{
    const struct runtime_image image = {
        .id = "sha256:" LAYER_DIGEST,
        .config_json = STR("{\"rootfs\":{\"diff_ids\":[\"sha256:" LAYER_DIGEST "\"]}}")};
    done(ctx, &(struct runtime_result){world.uploaded ? 0 : -E_NOT_FOUND, ""}, &image);
}

static void remove_image(void *self, const char *id, runtime_done_fn *done, void *ctx)
{
    world.uploaded = false;
    done(ctx, &(struct runtime_result){0, ""});
}

static void hold_image(void *ctx, const char *image_id)
{
}

static void record_event(void *ctx, bool warning, const char *reason, const char *message)
{
}

static int start_probe(void *ctx, struct err *err)
{
    if (has_defect(DEFECT_FREEZE))
        kernel_freeze();
    if (has_defect(DEFECT_PODS) || machine.max_pods == BAD_MAX_PODS ||
        loader_has_passed(NO_PODS_ARGUMENT) || fault_point(POINT_CALL, "run", "the probe pod"))
        return err_set(err, E_UNAVAILABLE, "no container starts");
    world.new_release_probed |= cstr_eq(running_version, NEW_VERSION);
    return 0;
}

static void stop_probe(void *ctx)
{
}

static void pods_terminated(void *ctx)
{
    struct node *n = ctx;
    if (fault_point(POINT_CALL, "terminate", "the pods"))
        process_exit(SIGKILL);
    n->pods_terminated = true;
    machine.has_pods = false;
    machine_agent_wake(n->agent, 0);
    if (n->shutting_down)
        role_tell(MSG_SHUTDOWN, 0);
}

static bool terminate_pods(void *ctx, bool hurry, struct err *waiting)
{
    struct node *n = ctx;
    machine.ready_ms = 0;
    loop_timer_cancel(n->loop, &n->registration);
    if (!n->pods_terminated && !loop_timer_armed(&n->termination))
        loop_timer_set(n->loop, &n->termination, TERMINATE_MS);
    return n->pods_terminated;
}

static void restart(void *ctx)
{
    process_exit(0);
}

static struct client *local_client(void *ctx)
{
    return ((struct node *)ctx)->client;
}

static void register_node(void *ctx)
{
    struct node *n = ctx;
    struct cache *nodes;
    if (!machine.serving) {
        loop_timer_set(n->loop, &n->registration, REGISTER_MS);
        return;
    }
    n->client = api_connect(n->loop);
    MUST(cache_new(n->client, "/api/v1/nodes", NULL, NULL, &nodes));
    MUST(machine_agent_connect(n->agent, n->client, nodes));
    if (!world.node.n && reset_is_recorded(machine_agent_options(n->agent)->dir_fd))
        return;
    api_register_node(!has_defect(DEFECT_NOT_READY));
    if (has_defect(DEFECT_NOT_READY))
        return;
    machine.ready_ms = now_ms();
    machine.has_pods = true;
    role_tell(MSG_REACHED, 0);
}

static void report_crash_loop(struct node *n)
{
    const struct process_report bgp = {.name = STR("bgp"),
                                       .state = STR("restarting"),
                                       .restarts = 9,
                                       .last_error = STR("exit status 1")};
    machine_agent_report(n->agent,
                         &(struct machine_report){.processes = {bgp}, .process_count = 1});
}

void node_begin(const struct role_start *start)
{
    static const struct runtime_ops runtime_ops = {.image_get = get_image,
                                                   .image_remove = remove_image};
    static struct runtime runtime = {.ops = &runtime_ops};
    struct node *n = current->self = mem_zalloc(sizeof *n);
    struct arena *a = mem_alloc(sizeof *a);
    struct json *settings;
    struct poll poll;
    arena_init(a, SCRATCH_BYTES);
    MUST(json_parse(a, str_of(start->settings[0] ? start->settings : "{}"), NULL, &settings, NULL));
    machine.max_pods = (int)json_path_i64(settings, "pods.max_pods", 0);
    MUST(poll_epoll_open(&poll));
    MUST(loop_new(poll, &n->loop));
    n->env.control_fd = SPAWN_CONTROL_FD;
    const struct machine_agent_options options = {
        .loop = n->loop,
        .runtime = &runtime,
        .operations = operation_client_init(&n->operations, &n->env),
        .settings = settings,
        .node_name = "node1",
        .version = running_version,
        .boot_id = machine.boot_id,
        .data_dir = start->data_dir,
        .appliance = true,
        .control_plane = true,
        .dir_fd = open("/state/node", O_RDONLY),
        .terminate_pods = terminate_pods,
        .restart = restart,
        .event = record_event,
        .hold_image = hold_image,
        .probe_pod_start = start_probe,
        .probe_pod_stop = stop_probe,
        .local_client = local_client,
        .ctx = n,
    };
    MUST(machine_agent_new(&options, &n->agent));
    if (has_defect(DEFECT_PROCESS))
        report_crash_loop(n);
    loop_timer_init(&n->registration, register_node, n);
    loop_timer_init(&n->termination, pods_terminated, n);
    loop_timer_set(n->loop, &n->registration, REGISTER_MS);
}

void node_message(struct imsg_in *m)
{
    struct node *n = current->self;
    node_turn(); /* updates the loop's clock */
    if (operation_client_receive(&n->operations, m) || m->type != MSG_SHUTDOWN)
        return;
    n->shutting_down = true;
    if (terminate_pods(n, true, NULL))
        role_tell(MSG_SHUTDOWN, 0);
}

void node_turn(void)
{
    const struct node *n = current->self;
    MUST(loop_turn(n->loop, -1));
}
