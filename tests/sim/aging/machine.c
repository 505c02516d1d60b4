/* Machines, with what their supervisor does: directories, sockets, links and restarts. */
#include <ftw.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aging.h"
#include "config/config.h"
#include "main/control/control.h"
#include "main/front_role.h"
#include "main/keys_role.h"
#include "port/file.h"

enum { RESTART_MS = 100, KUBECONFIG_BYTES = 64 * 1024, OPEN_DIRS = 8 };

static unsigned char buffer[LIMIT_IMSG_BYTES];

int aging_store_open(const struct store_options *o, struct store **ret_store, struct err *err)
{
    struct store_options small = *o;
    small.synchronous = true;
    small.snapshot_after_bytes = 512 * 1024;
    small.segment_bytes = 1024 * 1024;
    small.min_free_bytes = 1;
    int rc = store_open(&small, ret_store, err);
    world.current->store = rc < 0 ? NULL : *ret_store;
    return rc;
}

/* ---- the supervisor ---- */

static void open_pair(int fds[2])
{
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds) < 0)
        fail("cannot create a socket pair");
}

static void send_to(struct process *p, const struct imsg_out *m)
{
    if (imsg_send(p->supervisor_fd, m) < 0)
        fail("%s: cannot send to %s", p->machine->name, role_get(p->role)->name);
    p->links_active = true;
    p->wake_ns = world.now_ns;
}

static void send_link(struct process *p, enum role_id peer, int fd)
{
    struct imsg_out m;
    imsg_begin(&m, buffer, sizeof buffer, MSG_LINK, 0);
    imsg_put_u64(&m, TAG_PEER, peer);
    imsg_put_fd(&m, fd);
    send_to(p, &m);
    close(fd);
}

static void send_start(struct process *p)
{
    static struct role_start s;
    const struct machine *m = p->machine;
    struct imsg_out out;
    s = (struct role_start){.listen = streams_address(m->host, API_PORT),
                            .api = streams_address(m->host, API_PORT),
                            .peers = streams_address(m->host, PEERS_PORT),
                            .with_control = m->host < PLANES,
                            .with_node = m->host >= PLANES,
                            .restarts = p->restarts++,
                            .net = {.addrs = {streams_address(m->host, 0)}, .addr_count = 1},
                            .network.mdns_off = true,
                            .join.role = m->join,
                            .cluster = cluster_net_default,
                            .cluster_known = true,
                            .fronts = 1};
    snprintf(s.node_name, sizeof s.node_name, "%s", m->name);
    snprintf(s.data_dir, sizeof s.data_dir, "%s", m->dir);
    for (int i = 0, n = 0; i < PLANES && m->join != JOIN_NONE; i++)
        if (i != m->host)
            n += snprintf(s.join.endpoints + n, sizeof s.join.endpoints - (size_t)n,
                          "%s10.0.0.%d:%d", n ? "," : "", i + 1, API_PORT);
    imsg_begin(&out, buffer, sizeof buffer, MSG_START, 0);
    start_msg_put(&out, &s);
    send_to(p, &out);
}

static int give_sockets(struct process *p, struct err *err)
{
    const struct role *role = role_get(p->role);
    const struct machine *m = p->machine;
    int *sockets = p->env.sockets, rc = 0;
    char path[2 * PATH_BYTES];
    if (role->sockets & 1u << ROLE_SOCKET_API)
        sockets[ROLE_SOCKET_API] = process_listen(p, API_PORT);
    if (role->sockets & 1u << ROLE_SOCKET_PEERS)
        sockets[ROLE_SOCKET_PEERS] = process_listen(p, PEERS_PORT);
    if (role->sockets & 1u << ROLE_SOCKET_TOKEN && m->token[0])
        rc = file_memory("token", str_of(m->token), &sockets[ROLE_SOCKET_TOKEN], err);
    if (rc < 0 || !role->dir)
        return rc;
    snprintf(path, sizeof path, "%s/%s", m->dir, role->dir);
    return file_make_dir(FILE_HERE, path, 0700, (uid_t)-1, &sockets[ROLE_SOCKET_DIR], err);
}

static void spawn(struct process *p)
{
    struct machine *m = p->machine;
    struct err err = {0};
    int fds[2];
    open_pair(fds);
    p->supervisor_fd = fds[0];
    send_start(p);
    if (role_env_open(&p->env, p->role, fds[1], process_poll(p), process_net(p), &err) < 0 ||
        config_settings(&p->env.arena, p->env.start.settings, &p->env.settings, &err) < 0 ||
        give_sockets(p, &err) < 0)
        fail("%s: %s", m->name, err.text);
    for (struct process *peer = m->processes; peer < m->processes + PROCESSES; peer++) {
        if (!peer->running || !role_linked(p->role, peer->role))
            continue;
        open_pair(fds);
        send_link(p, peer->role, fds[0]);
        send_link(peer, p->role, fds[1]);
    }
    process_start(p);
}

static void wake_all(struct machine *m)
{
    for (struct process *p = m->processes; p < m->processes + PROCESSES; p++) {
        p->links_active = true;
        if (p->running)
            p->wake_ns = world.now_ns;
    }
}

static void reap(struct process *p)
{
    struct machine *m = p->machine;
    process_end(p);
    close(p->supervisor_fd);
    if (p->role == ROLE_CONTROL)
        m->store = NULL;
    wake_all(m);
    p->wake_ns = world.now_ns + RESTART_MS * MS;
    trace("%s: %s has exited. %s", m->name, role_get(p->role)->name, p->err.text);
    if (p->rc < 0)
        fail("%s: %s has failed: %s", m->name, role_get(p->role)->name, p->err.text);
}

static void keep_kubeconfig(int fd)
{
    size_t n;
    buf_clear(&world.kubeconfig);
    char *room = buf_reserve(&world.kubeconfig, KUBECONFIG_BYTES);
    if (!room || file_read_fd(fd, room, KUBECONFIG_BYTES, &n, NULL) < 0)
        fail("cannot read admin.kubeconfig");
    buf_commit(&world.kubeconfig, n);
}

static void read_messages(struct process *p)
{
    struct imsg_in m;
    struct str status;
    while (imsg_recv(p->supervisor_fd, buffer, sizeof buffer, &m) == 0) {
        if (m.type == MSG_CA && m.fd_count && !p->machine->clock_error_s)
            keep_kubeconfig(m.fds[0]);
        if (m.type == MSG_STATUS && imsg_get(&m, TAG_TEXT, &status))
            snprintf(p->machine->status, sizeof p->machine->status, STR_FMT, STR_ARG(status));
        imsg_close_fds(&m);
    }
}

/* ---- machines ---- */

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
    (void)st, (void)type, (void)walk;
    return remove(path);
}

void remove_directory(const char *path)
{
    nftw(path, remove_entry, OPEN_DIRS, FTW_DEPTH | FTW_PHYS);
}

void machine_install(struct machine *m, enum join_role join)
{
    const bool plane = m->host < PLANES;
    m->incarnation++;
    m->join = join;
    m->client_until_s = m->serving_until_s = 0;
    snprintf(m->name, sizeof m->name, "%s%d-%u", plane ? "plane" : "worker", m->host,
             m->incarnation);
    snprintf(m->dir, sizeof m->dir, "%s/%d", world.dir, m->host);
    remove_directory(m->dir);
    memset(m->processes, 0, sizeof m->processes);
    if (plane) {
        m->processes[0] = (struct process){.machine = m, .role = ROLE_KEYS, .run = keys_run};
        m->processes[1] = (struct process){.machine = m, .role = ROLE_CONTROL, .run = control_run};
        m->processes[2] = (struct process){.machine = m, .role = ROLE_FRONT, .run = front_run};
    } else {
        m->processes[0] = (struct process){
            .machine = m, .role = ROLE_NODE, .run = m->host < MACHINES ? kubelet_run : admin_run};
    }
}

void machine_power(struct machine *m, bool on)
{
    trace("%s: power %s", m->name, on ? "on" : "off");
    m->on = on;
    m->status[0] = 0;
    streams_power(world.streams, m->host, on);
    for (struct process *p = m->processes + PROCESSES; p-- > m->processes;) {
        if (p->running)
            reap(p);
        p->restarts = 0;
        p->wake_ns = world.now_ns;
    }
}

/* ---- time ---- */

static int64_t due_ns(const struct machine *m)
{
    int64_t at = m->on ? streams_due(world.streams, m->host) : INT64_MAX;
    for (const struct process *p = m->processes; m->on && p < m->processes + PROCESSES; p++)
        if (p->run && p->wake_ns < at)
            at = p->wake_ns;
    return at;
}

static void run_machine(struct machine *m)
{
    processes_wake_for_network(m);
    for (struct process *p = m->processes; p < m->processes + PROCESSES; p++) {
        if (!p->run || p->wake_ns > world.now_ns)
            continue;
        world.sent = false;
        if (!p->running)
            spawn(p);
        const bool alive = process_run(p);
        if (world.sent) {
            read_messages(p);
            wake_all(m);
        }
        if (!alive)
            reap(p);
    }
}

void run_for(int64_t ns)
{
    const int64_t until_ns = world.now_ns + ns;
    for (;;) {
        struct machine *next = &world.workstation;
        int64_t at = due_ns(next);
        for (struct machine *m = world.machines; m < world.machines + MACHINES; m++)
            if (due_ns(m) < at) {
                at = due_ns(m);
                next = m;
            }
        if (at > until_ns)
            break;
        if (at > world.now_ns)
            world.now_ns = at;
        run_machine(next);
    }
    world.now_ns = until_ns;
    world.current = NULL;
}

void skip(int64_t seconds)
{
    world.now_ns += seconds * SECOND;
    run_for(100 * MS);
}
