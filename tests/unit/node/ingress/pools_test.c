/* Namespace `a` exhausts each pool of the proxy, and `b` is still served. No backend responds
 * unless a test says so. The pools are made small. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define SOCKETS 256
#include "tests/lib/ingress_world.h"

enum { CAPACITY = 16, SHARE = 15, FLOOD = 24 };

static struct ingress g;
static int last_client;

/* The namespace serves the path of its name. `more`: members of the route. */
static void put_route(const char *namespace, const char *more)
{
    char text[512];
    struct route_set *s;
    STR_MUST_FORMAT(text, sizeof text,
                    "{\"source\":{\"namespace\":\"%s\"},\"routes\":[{" SITES BACKEND
                    ",\"path\":\"/of/%s\"%s}]}",
                    namespace, namespace, more);
    assert_int_equal(route_set_new(str_of(namespace), str_of(text), &s, NULL), 0);
    assert_int_equal(route_table_put(&g.table, s), 0);
}

static int setup(void **state)
{
    (void)state;
    world_begin(&g);
    last_client = SOCKETS;
    put_route("a", "");
    put_route("b", "");
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_end(&g);
    return mem_live_count() == 0 ? 0 : -1;
}

static int connect_from(uint8_t host, struct str bytes)
{
    const int fd = --last_client;
    world.sockets[fd].open = true;
    detection_start(LIST_FIRST(&g.listeners, struct listener, link), fd,
                    &(struct net_addr){.family = 4, .ip = {192, 0, 2, host}});
    step(&g, ' ', fd, bytes);
    return fd;
}

/* Returns the last client. */
static int request(const char *namespace, int count, const char *headers)
{
    char text[256];
    STR_MUST_FORMAT(text, sizeof text, "GET /of/%s HTTP/1.1\r\nHost: h\r\n%s\r\n", namespace,
                    headers);
    for (int i = 0; i < count; i++)
        connect_from(1, str_of(text));
    return last_client;
}

static void respond_to_all(struct str response)
{
    for (int fd = 2; fd < last_client; fd++)
        if (world.sockets[fd].open)
            step(&g, ' ', fd, response);
}

static uint64_t held(const struct client_pool *pool, const char *namespace)
{
    return share_held(&pool->shares, str_of(holder_of_namespace(str_of(namespace)).text));
}

static void pass_ms(int64_t ms)
{
    world.now_ns += ms * 1000000;
    assert_int_equal(loop_turn(g.loop, 0), 0);
}

static void assert_noted(const char *text)
{
    pass_ms(POOL_NOTES_TICK_MS);
    if (!strstr(world.notes, text))
        fail_msg("%s", world.notes);
}

static void a_slow_backend_holds_up_only_its_namespace(void **state)
{
    (void)state;
    g.requests.shares.capacity = CAPACITY;
    request("a", FLOOD, "");
    assert_int_equal(g.exchanges, SHARE);
    assert_noted("ingress requests: namespace a holds");
    request("b", FLOOD, "");
    assert_int_equal(held(&g.requests, "b"), CAPACITY / 2);
    assert_int_equal(g.exchanges, CAPACITY);
    pass_ms(SHARE_REPORTED_MS);
    assert_string_equal(world.notes, "");
    assert_false(loop_timer_armed(&g.pool_notes.tick));
}

static void a_slow_auth_server_holds_up_only_its_namespace(void **state)
{
    (void)state;
    g.requests.shares.capacity = CAPACITY;
    put_route(
        "a", ",\"inquiry\":{\"service\":\"s\",\"host\":\"h\",\"method\":\"GET\",\"target\":\"/\"}");
    request("a", FLOOD, "");
    assert_int_equal(g.exchanges, 2 * SHARE);
    request("b", 4, "");
    assert_int_equal(g.exchanges, 2 * (CAPACITY - 4) + 4);
}

static void tunnels_give_way_to_a_smaller_namespace(void **state)
{
    (void)state;
    g.requests.shares.capacity = CAPACITY;
    request("a", FLOOD, "Connection: upgrade\r\nUpgrade: websocket\r\n");
    respond_to_all(STR("HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"));
    assert_int_equal(g.tunnel_count, SHARE);
    request("b", 4, "");
    assert_int_equal(g.exchanges, 4);
    assert_int_equal(g.tunnel_count, CAPACITY - 4);
}

static void connections_displace_those_of_the_largest_holder(void **state)
{
    (void)state;
    g.connections.anonymous.shares.capacity = CAPACITY;
    g.connections.authenticated.shares.capacity = CAPACITY;
    const int routed = request("b", 1, ""), other = connect_from(2, STR(""));
    const int idle = connect_from(1, STR(""));
    request("a", 2 * FLOOD, "");
    assert_true(world.sockets[routed].open && world.sockets[other].open);
    assert_false(world.sockets[idle].open);
    request("b", 3, "");
    assert_int_equal(held(&g.connections.authenticated, "b"), 4);
    assert_noted("new ingress connections: address 192.0.2.1 holds");
    assert_noted("many ingress connections: namespace a holds");
}

static void idle_backend_connections_are_bounded(void **state)
{
    int open = 0;
    (void)state;
    g.idle.shares.capacity = CAPACITY;
    request("a", FLOOD, "");
    request("b", 4, "");
    respond_to_all(STR("HTTP/1.1 204 No Content\r\n\r\n"));
    for (int fd = 2; fd < last_client; fd++)
        open += world.sockets[fd].open;
    assert_int_equal(open, CAPACITY);
    assert_int_equal(held(&g.idle, "b"), 4);
}

static void a_slow_mirror_leaves_room_for_others(void **state)
{
    static const char mirror[] =
        ",\"mirrors\":[{\"service\":\"s\",\"weight\":1,\"denominator\":1}]";
    (void)state;
    g.mirror_bytes.shares.capacity = 1 << 20;
    put_route("a", mirror);
    put_route("b", mirror);
    request("a", 2 * FLOOD, "");
    request("b", 1, "");
    assert_true(held(&g.mirror_bytes, "b") > 0);
    assert_noted("mirrored requests: namespace a holds");
    respond_to_all(STR("HTTP/1.1 204 No Content\r\n\r\n"));
}

/* An HTTP/2 client that reads none of its large responses. */
static int stall(char namespace, int streams)
{
    const int fd =
        connect_from(1, STR("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\6\4\0\0\0\0\0\0\4\0\0\0\0"));
    for (int i = 0, backend = 2; i < streams; i++) {
        char headers[] = "\0\0\x0c\1\5\0\0\0\1\x82\x86\1\1h\4\5/of/?";
        headers[8] = (char)(2 * i + 1);
        headers[sizeof headers - 2] = namespace;
        while (world.sockets[backend].open)
            backend++;
        step(&g, ' ', fd, str_make(headers, sizeof headers - 1));
        step(&g, ' ', backend, STR("HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n"));
        step(&g, 'b', backend, STR(""));
    }
    return fd;
}

static void the_namespace_with_the_most_buffers_loses_connections(void **state)
{
    (void)state;
    g.connections.unsent.shares.capacity = 3 << 20;
    const int largest = stall('b', 10), small = stall('a', 6), large = stall('a', 9);
    for (int i = 0; i < 10; i++)
        stall('a', 8);
    step(&g, 'u', largest, STR(""));
    assert_true(world.sockets[largest].open);
    assert_true(world.sockets[small].open);
    assert_false(world.sockets[large].open);
    assert_noted("buffered ingress bytes: namespace a holds");
}

static void password_checks_get_a_quarter_of_the_time_and_are_shared(void **state)
{
    enum { COST_MS = 100, SECONDS = 100 };
    int checks = 0;
    (void)state;
    for (int second = 0; second < SECONDS; second++) {
        pass_ms(1000);
        while (hash_budget_take(&g.hashing, STR("namespace a"), COST_MS))
            checks++;
        if (second % 2)
            continue;
        assert_true(hash_budget_take(&g.hashing, STR("namespace b"), COST_MS));
        checks++;
    }
    assert_in_range(checks * COST_MS, SECONDS * 1000 / 4, SECONDS * 1000 / 4 + 1000);
    assert_noted("ingress password checks: namespace a holds");
}

/* With the ports "1" to FLOOD. */
static void put_service(const char *name, int addresses)
{
    CLEANUP_BUF struct buf text = {.max_bytes = FEED_TEXT_BYTES};
    buf_puts(&text, "[{\"ports\":{");
    for (int i = 1; i <= FLOOD; i++)
        buf_printf(&text, "\"%d\":%d%s", i, i, i < FLOOD ? "," : "},\"addresses\":[[");
    for (int i = 1; i <= addresses; i++)
        buf_printf(&text, "\"10.0.%d.%d\"%s", name[0], i, i < addresses ? "," : "]]}]");
    assert_int_equal(endpoints_put(&g, str_of(name), buf_str(&text)), 0);
}

/* Tries the first ports of the Service, always for a route of namespace b. */
static int served_ports(const char *service, int count)
{
    const struct route_set *set = map_get(&g.table.sets, STR("b"));
    char port[16];
    int served = 0;
    for (int i = 1; i <= count; i++) {
        STR_MUST_FORMAT(port, sizeof port, "%d", i);
        const struct backend b = {.service = str_of(service), .port = str_of(port)};
        struct endpoint *e = endpoint_pick(&g, set->routes, &b, STR(""), NULL, NULL);
        served += e != NULL;
        endpoint_unref(e);
    }
    return served;
}

static void many_endpoints_leave_room_for_other_namespaces(void **state)
{
    (void)state;
    put_service("a/s", 100);
    put_service("b/s", 100);
    assert_int_equal(served_ports("a/s", 1), 1);
    g.endpoint_bytes.shares.capacity = CAPACITY * held(&g.endpoint_bytes, "a");
    assert_int_equal(served_ports("a/s", FLOOD), SHARE);
    assert_noted("ingress endpoints: namespace a holds");
    assert_int_equal(served_ports("b/s", 4), 4);
    assert_int_equal(served_ports("a/s", FLOOD), CAPACITY - 4);
    put_service("a/s", 250);
    assert_true(g.endpoints.count <= (size_t)CAPACITY * 100);
    assert_int_equal(served_ports("b/s", 4), 4);
    put_service("a/s", 10);
    assert_int_equal(served_ports("a/s", FLOOD), FLOOD);
}

#define T(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_slow_backend_holds_up_only_its_namespace),
        T(a_slow_auth_server_holds_up_only_its_namespace),
        T(tunnels_give_way_to_a_smaller_namespace),
        T(connections_displace_those_of_the_largest_holder),
        T(idle_backend_connections_are_bounded),
        T(a_slow_mirror_leaves_room_for_others),
        T(the_namespace_with_the_most_buffers_loses_connections),
        T(password_checks_get_a_quarter_of_the_time_and_are_shared),
        T(many_endpoints_leave_room_for_other_namespaces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
