/* The HTTP/2 client of the API against a scripted server; see http2_script.h. The step `o` retires
 * the connection. */
#include "lib/base/assert.h"
#include "lib/net/http/http2_client.h"
#include "tests/fuzz/wire/http2_script.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { IDLE_MS = 90000, STALL_MS = 40000 };

static struct simulation sim;
static struct http2_client *client;
static unsigned started, unreleased;

static void on_closed(void *ctx)
{
    (void)ctx;
    ASSERT(client && !unreleased && !http2_client_has_room(client));
    http2_client_free(client);
    client = NULL;
}

static void connect_client(void)
{
    static const struct conn_handlers until_taken_over;
    const struct conn_options co = {
        .loop = sim.loop, .net = sim.net, .handlers = &until_taken_over};
    const struct http2_client_options o = {
        .loop = sim.loop, .idle_ms = IDLE_MS, .closed = on_closed};
    const struct net_addr to = streams_address(0, HTTP2_SCRIPT_PORT);
    struct conn *conn;
    if (conn_connect(&co, &to, &conn) == 0 && http2_client_new(&o, conn, &client) < 0)
        conn_free(conn);
}

static void *start(const struct http_call_options *o, unsigned *ret_stream)
{
    struct http2_stream *stream;
    if (!client && !started)
        connect_client();
    if (!client || !http2_client_has_room(client))
        return NULL;
    started++;
    if (http2_stream_new(client, o, o->timeout_ms ? 0 : STALL_MS, &stream) < 0) {
        http2_client_retire(client); /* it is unknown whether a stream ID was used up */
        return NULL;
    }
    unreleased++;
    *ret_stream = started;
    return stream;
}

static void release(void *request)
{
    unreleased--;
    http2_stream_free(request);
}

static void retire(void *request, bool flag)
{
    (void)request;
    if (client && flag)
        http2_client_retire(client);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct http2_script_client ops = {start, release, retire};
    started = 0;
    simulation_init(&sim);
    http2_script_run(&sim, &ops, str_make(data, size));
    ASSERT(!client);
    simulation_done(&sim);
    return 0;
}
