/*
 * Hollow nodes: many real kubelets in one process, each over a runtime that runs nothing.
 *
 *   hollow_bench CERT KEY CA      of the administrator; orders come on standard input, one at a
 * time
 *
 *   port N      the API is at 127.0.0.1:N for connections from now on
 *   nodes N     hollow-0 to hollow-(N-1) run; answered when all are Ready
 *   events 0|1  whether their events are sent
 *   peers N     the first N also watch all Nodes from now on, as each real node does for its routes
 *
 * Each order is answered with a line. A hollow node has no service proxy, machine agent or routes,
 * since one process cannot hold every node once for each node. It opens their watches all the same,
 * and discards the events.
 */
#include <stdio.h>
#include <unistd.h>

#include "drivers/loop/epoll.h"
#include "drivers/net/socket/socket.h"
#include "lib/base/assert.h"
#include "lib/base/kubernetes.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/agent/status_writer.h"
#include "node/kubelet/node.h"
#include "tests/bench/hollow/runtime.h"
#include "tests/bench/hollow/shared_conn.h"

enum {
    NODES_PER_CONN = 10,
    STARTING = 50,
    PEM_BYTES = 8192,
    CPU_MILLI = 32000,
    WATCH_AGAIN_MS = 1000
};

struct fleet {
    struct loop *loop;
    struct tls_context *tls;
    struct net_addr server;
    struct shared_conn *shared_conn; /* the newest */
    int64_t wanted, started, ready;
    bool events;
    struct list nodes;
};

struct discarded_watch {
    struct hollow *node;
    char path[256];
    struct loop_timer again;
};

struct hollow {
    struct list link;
    struct discarded_watch slices, machine, peers;
    struct fleet *fleet;
    struct shared_conn *shared_conn;
    struct client client;
    struct hollow_runtime runtime;
    struct node *node;
    char name[32], user[48];
};

static int send_as_node(void *self, const struct client_request *r, const struct client_handlers *h,
                        void *ctx, struct client_call **ret_call)
{
    struct hollow *n = self;
    struct client_request q = *r;
    char path[512];
    if (str_starts(str_of(r->path), STR("/api/v1/nodes?")) && !strstr(r->path, "fieldSelector")) {
        STR_MUST_FORMAT(path, sizeof path, "%s&fieldSelector=metadata.name%%3D%s", r->path,
                        n->name);
        q.path = path;
    }
    bool dropped = !n->fleet->events && strstr(r->path, "/events");
    return shared_conn_send(n->shared_conn, n->user, dropped ? NULL : &q, h, ctx, ret_call);
}

static void watch_ended(void *ctx, int rc, const char *message)
{
    struct discarded_watch *w = ctx;
    (void)rc, (void)message;
    loop_timer_set(w->node->fleet->loop, &w->again, WATCH_AGAIN_MS);
}

static void watch_again(void *ctx)
{
    static const struct client_handlers handlers = {.end = watch_ended};
    struct discarded_watch *w = ctx;
    const struct client_request q = {.method = "GET", .path = w->path, .timeout_ms = -1};
    struct client_call *call;
    if (shared_conn_send(w->node->shared_conn, w->node->user, &q, &handlers, w, &call) < 0)
        watch_ended(w, 0, "");
}

/* name: of the only object to watch, or NULL. */
static void watch(struct hollow *n, struct discarded_watch *w, const char *path, const char *name)
{
    if (w->node)
        return;
    w->node = n;
    STR_MUST_FORMAT(w->path, sizeof w->path,
                    "%s?watch=1&allowWatchBookmarks=true&sendInitialEvents=false"
                    "&resourceVersionMatch=NotOlderThan%s%s",
                    path, name ? "&fieldSelector=metadata.name%3D" : "", name ? name : "");
    loop_timer_init(&w->again, watch_again, w);
    watch_again(w);
}

static void watch_peers(struct fleet *f, int64_t count)
{
    struct hollow *n;
    LIST_EACH (n, &f->nodes, link)
        if (count-- > 0)
            watch(n, &n->peers, "/api/v1/nodes", NULL);
}

static void obeyed(void)
{
    puts("done");
    fflush(stdout);
}

static void start_nodes(struct fleet *f);

static void reached(void *ctx, enum node_mark mark)
{
    struct fleet *f = ctx;
    if (mark != NODE_READY)
        return;
    f->ready++;
    start_nodes(f);
}

static void start_node(struct fleet *f, int number)
{
    static const struct client_transport_ops ops = {.send = send_as_node,
                                                    .cancel = shared_conn_cancel};
    struct hollow *n = mem_zalloc(sizeof *n);
    if (number % NODES_PER_CONN == 0 && (f->shared_conn = mem_alloc(sizeof *f->shared_conn)))
        shared_conn_init(f->shared_conn, f->loop, f->tls, &f->server);
    ASSERT(n && f->shared_conn);
    *n = (struct hollow){.fleet = f, .shared_conn = f->shared_conn, .client = {&ops, n, f->loop}};
    snprintf(n->name, sizeof n->name, "hollow-%d", number);
    snprintf(n->user, sizeof n->user, "system:node:hollow-%d", number);
    hollow_runtime_init(&n->runtime, f->loop);
    struct node_options o = {
        .loop = f->loop,
        .net = net_socket(),
        .client = &n->client,
        .runtime = &n->runtime.port,
        .node_name = n->name,
        .addrs = {{.family = 4, .ip = {127, 1, (uint8_t)(number >> 8), (uint8_t)number}}},
        .addr_count = 1,
        .listen_fd = -1,
        .data_fd = -1,
        .cpu_milli = CPU_MILLI,
        .memory_bytes = (int64_t)128 << 30,
        .storage_bytes = (int64_t)512 << 30,
        .version = KUBERNETES_VERSION,
        .reached = reached,
        .ctx = f,
    };
    int rc = node_new(&o, &n->node, NULL);
    ASSERT(rc == 0);
    list_push_back(&f->nodes, &n->link);
    watch(n, &n->slices, "/apis/discovery.k8s.io/v1/endpointslices", NULL);
    watch(n, &n->machine, NODE_MACHINES_PATH, n->name);
}

static void start_nodes(struct fleet *f)
{
    while (f->started < f->wanted && f->started - f->ready < STARTING)
        start_node(f, (int)f->started++);
    if (f->ready >= f->wanted)
        obeyed();
}

static void on_order(void *ctx, unsigned events)
{
    struct fleet *f = ctx;
    char line[64] = "";
    int64_t number;
    char *space = read(STDIN_FILENO, line, sizeof line - 1) > 0 ? strchr(line, ' ') : NULL;
    (void)events;
    if (!space || str_to_i64(str_trim(str_of(space)), &number) < 0) {
        loop_stop(f->loop);
        return;
    }
    *space = 0;
    if (cstr_eq(line, "nodes"))
        f->wanted = number;
    else if (cstr_eq(line, "port"))
        f->server.port = (uint16_t)number;
    else if (cstr_eq(line, "events"))
        f->events = number;
    else if (cstr_eq(line, "peers"))
        watch_peers(f, number);
    start_nodes(f);
}

static int open_tls(char **paths, struct tls_context **ret_tls, struct err *err)
{
    static const char *const protocols[] = {"h2", NULL};
    static char pem[3][PEM_BYTES];
    size_t size[3];
    for (size_t i = 0; i < 3; i++) {
        int rc = file_read(FILE_HERE, paths[i], pem[i], PEM_BYTES, &size[i], err);
        if (rc < 0)
            return rc;
    }
    struct tls_config c = {.cert_chain_pem = str_make(pem[0], size[0]),
                           .key_pem = str_make(pem[1], size[1]),
                           .trust_pem = str_make(pem[2], size[2]),
                           .alpn = protocols,
                           .peer = TLS_PEER_REQUIRED};
    return tls_context_new(&c, ret_tls, err);
}

int main(int argc, char **argv)
{
    struct fleet f = {.server = {.family = 4, .ip = {127, 0, 0, 1}}, .events = true};
    struct err err = {0};
    struct poll poll;
    struct loop_fd orders;
    list_init(&f.nodes);
    log_init("hollow", STDERR_FILENO, LOG_WARN);
    if (argc != 4 || open_tls(argv + 1, &f.tls, &err) < 0) {
        log_err("hollow_bench CERT KEY CA: %s", err.text);
        return 2;
    }
    loop_fd_init(&orders, on_order, &f);
    return poll_epoll_open(&poll) < 0 || loop_new(poll, &f.loop) < 0 ||
           loop_fd_add(f.loop, &orders, STDIN_FILENO, POLL_IN) < 0 || loop_run(f.loop) < 0;
}
