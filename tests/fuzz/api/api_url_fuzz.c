/*
 * No spelling of a target means one thing to the API server and another to what it is passed on to:
 * a kubelet, an aggregated API server, or the server behind a proxy.
 */
#include "controlplane/api/aggregate/path.h"
#include "controlplane/api/request.h"
#include "lib/base/assert.h"
#include "lib/net/pod_options.h"

enum { MAX_BYTES = 64 << 20 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_name(struct str s)
{
    ASSERT(!str_is(s, ".") && !str_is(s, ".."));
    ASSERT(str_find_byte(s, '/') < 0 && str_find_byte(s, 0) < 0);
}

static struct url_query query_of(struct arena *a, const struct buf *target)
{
    struct str path, text;
    struct url_query query;
    url_split(buf_str(target), &path, &text);
    ASSERT(url_query_parse(a, text, &query, NULL) == 0 && !query.dropped);
    return query;
}

static void check_stream(struct arena *a, const struct url *u, enum pod_stream stream)
{
    CLEANUP_BUF struct buf target = {0};
    struct json *admitted, *executed;
    buf_init(&target, MAX_BYTES);
    if (pod_stream_options_decode(a, &u->query, stream, POD_QUERY_API, &admitted, NULL) < 0 ||
        json_count(json_get(admitted, "ports")) > URL_PARAMS)
        return;
    pod_stream_options_encode(&target, admitted);
    const struct url_query query = query_of(a, &target);
    ASSERT(pod_stream_options_decode(a, &query, stream, POD_QUERY_KUBELET, &executed, NULL) == 0);
    json_remove(admitted, "container"); /* it is in the kubelet's path */
    ASSERT(json_equal(admitted, executed));
}

static void check_log(struct arena *a, const struct url *u)
{
    CLEANUP_BUF struct buf target = {0};
    struct pod_log_options sent, got;
    struct err err = {0};
    buf_init(&target, MAX_BYTES);
    if (pod_log_options_decode(&u->query, &sent, &err) < 0)
        return;
    pod_log_options_encode(&target, &sent);
    const struct url_query query = query_of(a, &target);
    ASSERT(pod_log_options_decode(&query, &got, &err) == 0);
    ASSERT(got.follow == sent.follow && got.previous == sent.previous &&
           got.timestamps == sent.timestamps && got.since_seconds == sent.since_seconds &&
           got.since_time_us == sent.since_time_us && got.tail_lines == sent.tail_lines &&
           got.limit_bytes == sent.limit_bytes);
}

static void check_proxy_path(struct arena *a, struct str admitted)
{
    CLEANUP_BUF struct buf target = {0};
    struct str served;
    buf_init(&target, MAX_BYTES);
    url_path_encode(&target, admitted);
    ASSERT(str_find_byte(buf_str(&target), '?') < 0 && str_find(admitted, STR("//")) < 0 &&
           str_find(admitted, STR("/../")) < 0 && !str_ends(admitted, STR("/..")));
    ASSERT(url_path_decode(a, buf_str(&target), &served, NULL) == 0 && str_eq(served, admitted));
}

static void check_aggregated(struct arena *a, struct str target)
{
    struct url u, served;
    if (aggregate_path_parse(a, "GET", target, &u, NULL) < 0)
        return;
    check_name(u.ns);
    check_name(u.name);
    check_name(u.resource);
    check_name(u.subresource);
    const struct str sent = str_of(aggregate_path_target(a, &u));
    ASSERT(aggregate_path_parse(a, "GET", sent, &served, NULL) == 0);
    ASSERT(str_eq(served.path, u.path) && cstr_eq(served.verb, u.verb));
    ASSERT(served.query.count == u.query.count && !served.query.dropped);
    ASSERT(str_eq(url_param(&served, "fieldSelector"), url_param(&u, "fieldSelector")));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP_ARENA struct arena a = {0};
    struct url u;
    struct err err = {0};
    arena_init(&a, MAX_BYTES);
    check_aggregated(&a, str_make(data, size));
    if (url_parse(&a, size % 2 ? "GET" : "POST", str_make(data, size), &u, &err) < 0)
        return 0;
    check_name(u.ns);
    check_name(u.name);
    check_name(u.resource);
    check_name(u.subresource);
    ASSERT(u.query.count <= URL_PARAMS);
    ASSERT(!u.subresource.n || !cstr_eq(u.verb, "watch"));
    check_stream(&a, &u, POD_EXEC);
    check_stream(&a, &u, POD_ATTACH);
    check_stream(&a, &u, POD_PORT_FORWARD);
    check_log(&a, &u);
    if (u.rest.n)
        check_proxy_path(&a, u.rest);
    return 0;
}
