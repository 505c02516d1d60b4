/* The supervised processes: `node`, the fake `runtime`, and models of the others. */
#include "cmd/main/node_role.h"
#include "cmd/main/runtime_role.h"
#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "kernel-glue/boot/spawn.h"
#include "lib/ipc/role_exit.h"
#include "lib/port/file.h"
#include "machine/config/config.h"
#include "tests/sim/boot/process.h"
#include "tests/sim/runtime/host/containers.h"

static struct imsg_out message(enum start_msg_type type)
{
    static char buffer[LIMIT_IMSG_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    return m;
}

static void store(const char *path, struct str content)
{
    fs_put(disk_booted()->state.root, path, content);
    inode_flush(disk_booted()->state.root);
}

static void start_lease(void)
{
    struct imsg_out m = message(MSG_LEASE);
    machine_net_put(
        &m, &(struct machine_net){.addrs = {{.family = 4, .ip = {192, 0, 2, 1}}}, .addr_count = 1});
    MUST(imsg_send(SPAWN_CONTROL_FD, &m));
}

/* Without a store, the real processes found a cluster, whatever the reason is. */
static void open_cluster(void)
{
    char name[32];
    if (fault_point(POINT_READ, "open", "the state"))
        process_exit(1 << 8);
    check_cluster_start();
    if (state_file(STORE_FILE).n)
        return;
    STR_MUST_FORMAT(name, sizeof name, "cluster-%d", ++world.clusters);
    trace("founds %s", name);
    store(KEYS_FILE, str_of(name));
    store(STORE_FILE, str_of(name));
    store(VOLUME_FILE, str_of(name));
    world.last_change = NULL;
    containers_wipe(0); /* their records were on the same disk */
    world.may_erase = false;
}

static void start_keys(void)
{
    int fd;
    open_cluster();
    struct imsg_out m = message(MSG_CA);
    imsg_put(&m, TAG_TEXT, state_file(KEYS_FILE));
    MUST(file_memory("kubeconfig", state_file(KEYS_FILE), &fd, NULL));
    if (!state_file("keys/delivered").n)
        imsg_put_fd(&m, fd);
    MUST(imsg_send(SPAWN_CONTROL_FD, &m));
}

static void receive(void *ctx, struct imsg_in *m)
{
    (void)ctx;
    if (m->type == MSG_DELIVERED)
        store("keys/delivered", STR("yes"));
}

/* As far as PID 1 and the disk can tell. */
static int run_model(struct role_env *env, struct err *err)
{
    if (env->role == ROLE_LEASE) {
        start_lease();
    } else if (env->role == ROLE_KEYS) {
        start_keys();
    } else if (env->role == ROLE_CONTROL) {
        open_cluster();
        machine.serving = true;
    }
    role_env_on_message(env, receive, NULL);
    role_env_ready(env);
    return role_env_loop(env, err);
}

int role_run(void)
{
    struct role_env env;
    struct poll poll;
    struct err err = {0};
    MUST(poll_epoll_open(&poll));
    MUST(role_env_open(&env, current->role, SPAWN_CONTROL_FD, poll, net_socket(), &err));
    if (env.role != ROLE_NODE && env.role != ROLE_RUNTIME)
        return role_exit_status(&env, run_model(&env, &err));
    MUST(config_settings(&env.arena, env.start.settings, &env.settings, &err));
    if (env.role == ROLE_NODE)
        machine.max_pods = (int)json_path_i64(env.settings, "pods.max_pods", 0);
    const int rc = env.role == ROLE_NODE ? node_role_run(&env, &err) : runtime_role_run(&env, &err);
    REQUIRE(rc == 0, "%s fails: %s", current->name, err.text);
    return role_exit_status(&env, rc);
}
