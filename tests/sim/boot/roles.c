/* The supervised processes, as far as PID 1 and the disk can tell. */
#include <unistd.h>

#include "kernel-glue/boot/spawn.h"
#include "port/file.h"
#include "tests/sim/boot/process.h"

static struct imsg_out message(enum start_msg_type type)
{
    static char buffer[LIMIT_IMSG_BYTES];
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, type, 0);
    return m;
}

void role_tell(enum start_msg_type type, uint64_t value)
{
    struct imsg_out m = message(type);
    imsg_put_u64(&m, TAG_VALUE, value);
    MUST(imsg_send(SPAWN_CONTROL_FD, &m));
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
    world.node = world.node_machine = STR("");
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

static void start(const struct imsg_in *m)
{
    static struct role_start settings;
    if (current->role == ROLE_LEASE) {
        start_lease();
    } else if (current->role == ROLE_KEYS) {
        start_keys();
    } else if (current->role == ROLE_CONTROL) {
        open_cluster();
        machine.serving = true;
    } else if (current->role == ROLE_NODE) {
        MUST(start_msg_get(m, &settings));
        node_begin(&settings);
    }
    role_tell(MSG_READY, 0);
}

void role_turn(void)
{
    static char buffer[LIMIT_IMSG_BYTES];
    struct imsg_in m;
    while (imsg_recv(SPAWN_CONTROL_FD, buffer, sizeof buffer, &m) == 0) {
        if (m.type == MSG_START)
            start(&m);
        else if (m.type == MSG_STOP)
            process_exit(fault_point(POINT_CALL, "stop", "") ? SIGKILL : 0);
        else if (m.type == MSG_PING)
            role_tell(MSG_PING, 0);
        else if (m.type == MSG_DELIVERED)
            store("keys/delivered", STR("yes"));
        else if (current->self)
            node_message(&m);
        imsg_close_fds(&m);
    }
    if (current->self)
        node_turn();
}
