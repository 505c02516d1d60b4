/* The ingress proxy between HTTP/1.1 clients and a scripted HTTP/2 backend; see http2_script.h.
 * Whatever the backend sends, clients must get valid HTTP/1.1. The step `o` pauses a client. */
#include "lib/base/assert.h"
#include "node/ingress/ingress_int.h"
#include "tests/fuzz/wire/http2_script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { PROXY_PORT = 80 };
#define ROUTES                                                           \
    "{\"ports\":[{\"port\":80}],\"routes\":[{\"sites\":[{\"port\":80}]," \
    "\"backends\":[{\"service\":\"s\",\"http2\":true}]}]}"

static struct simulation sim;
static struct ingress proxy;
static struct loop_fd acceptor;

static void on_acceptable(void *ctx, unsigned events)
{
    struct net_addr peer;
    int fd;
    (void)ctx, (void)events;
    ASSERT(sim.net.ops->accept(sim.net.ctx, acceptor.fd, &fd, &peer) == 0);
    detection_start(LIST_FIRST(&proxy.listeners, struct listener, link), fd, &peer);
}

static void *start(const struct http_call_options *o, unsigned *ret_stream)
{
    static const struct conn_handlers until_taken_over;
    const struct conn_options co = {
        .loop = sim.loop, .net = sim.net, .handlers = &until_taken_over};
    const struct net_addr to = streams_address(0, PROXY_PORT);
    struct http_call *call = NULL;
    struct conn *conn;
    (void)ret_stream;
    if (conn_connect(&co, &to, &conn) == 0 && http_call_new(o, conn, &call) < 0)
        conn_free(conn);
    return call;
}

static void release(void *request)
{
    http_call_free(request);
}

static void pause_client(void *request, bool paused)
{
    if (request)
        http_call_pause(request, paused);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct http2_script_client ops = {start, release, pause_client};
    static struct role_env env = {.sockets = {[ROLE_SOCKET_DIR] = -1}};
    struct route_set *routes;
    simulation_init(&sim);
    env.loop = sim.loop;
    env.net = sim.net;
    ingress_init(&proxy, &env);
    proxy.asking = true; /* there is no supervisor */
    ASSERT(route_set_new(STR("set"), STR(ROUTES), &routes, NULL) == 0);
    ASSERT(route_table_put(&proxy.table, routes) == 0);
    ASSERT(endpoints_put(&proxy, STR("s"),
                         STR("[{\"ports\":{\"\":1},\"addresses\":[[\"10.0.0.1\"]]}]")) == 0);
    listeners_settle(&proxy);
    loop_fd_init(&acceptor, on_acceptable, NULL);
    ASSERT(loop_fd_add(sim.loop, &acceptor, streams_listen(sim.streams, 0, PROXY_PORT), POLL_IN) ==
           0);
    http2_script_run(&sim, &ops, str_make(data, size));
    loop_fd_remove(sim.loop, &acceptor);
    ingress_done(&proxy);
    simulation_done(&sim);
    return 0;
}
