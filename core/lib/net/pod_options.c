/* See pod_options.h. */
#include "lib/net/pod_options.h"

#include "lib/codec/time.h"

/* ---- logs ---- */

static int decode_count(const struct url_query *q, const char *name, int64_t min, int64_t *value,
                        struct err *err)
{
    const int rc = url_query_int(q, name, value, err);
    if (rc > 0 && *value < min)
        return err_set(err, E_INVALID, "%s: Invalid value: %lld: must be greater than %s", name,
                       (long long)*value, min ? "0" : "or equal to 0");
    return rc < 0 ? rc : 0;
}

int pod_log_options_decode(const struct url_query *q, struct pod_log_options *ret_options,
                           struct err *err)
{
    struct pod_log_options o = {.container = url_query_get(q, "container"),
                                .follow = url_query_flag(q, "follow"),
                                .previous = url_query_flag(q, "previous"),
                                .timestamps = url_query_flag(q, "timestamps"),
                                .since_seconds = -1,
                                .tail_lines = -1,
                                .limit_bytes = -1,
                                .since_time = url_query_get(q, "sinceTime")};
    if (o.since_time.n && time_parse(o.since_time, &o.since_time_us, err) < 0)
        return err_set(err, E_BAD_REQUEST,
                       "sinceTime: Invalid value: \"%.200s\": expected a time like "
                       "2026-01-02T15:04:05Z",
                       o.since_time.p);
    int rc = decode_count(q, "tailLines", 0, &o.tail_lines, err);
    if (rc < 0 || (rc = decode_count(q, "limitBytes", 1, &o.limit_bytes, err)) < 0 ||
        (rc = decode_count(q, "sinceSeconds", 1, &o.since_seconds, err)) < 0)
        return rc;
    if (o.since_time.n && o.since_seconds > 0)
        return err_set(err, E_INVALID,
                       "Forbidden: at most one of `sinceTime` or `sinceSeconds` may be specified");
    *ret_options = o;
    return 0;
}

static void encode_flag(struct buf *target, const char *name, bool value)
{
    if (value)
        url_query_append(target, name, STR("true"));
}

static void encode_count(struct buf *target, const char *name, int64_t value)
{
    if (value < 0)
        return;
    url_query_append(target, name, STR(""));
    buf_put_i64(target, value);
}

void pod_log_options_encode(struct buf *target, const struct pod_log_options *o)
{
    encode_flag(target, "follow", o->follow);
    encode_flag(target, "previous", o->previous);
    encode_count(target, "sinceSeconds", o->since_seconds);
    if (o->since_time.n)
        url_query_append(target, "sinceTime", o->since_time);
    encode_flag(target, "timestamps", o->timestamps);
    encode_count(target, "tailLines", o->tail_lines);
    encode_count(target, "limitBytes", o->limit_bytes);
}

/* ---- exec, attach and port-forward ---- */

static const struct {
    const char *api, *kubelet;
} flags[] = {{"stdin", "input"}, {"stdout", "output"}, {"stderr", "error"}, {"tty", "tty"}};

static int decode_command(struct arena *a, const struct url_query *q, struct json *options,
                          struct err *err)
{
    for (size_t i = 0; i < q->count; i++) {
        const struct url_param *p = &q->params[i];
        if (!str_is(p->name, "command"))
            continue;
        if (str_find_byte(p->value, 0) >= 0)
            return err_set(err, E_BAD_REQUEST, "command: an argument cannot contain a NUL byte");
        json_append(a, json_array_at(a, options, "command"), json_new_str(a, p->value));
    }
    return 0;
}

/* "ports=8080,9090&ports=53" */
static int decode_ports(struct arena *a, const struct url_query *q, const char *name,
                        struct json *options, struct err *err)
{
    for (size_t i = 0; i < q->count; i++) {
        struct str rest = q->params[i].value, text;
        while (str_is(q->params[i].name, name) && str_split(&rest, ',', &text)) {
            uint64_t port;
            if (str_to_u64(text, &port) < 0 || port < 1 || port > UINT16_MAX)
                return err_set(err, E_BAD_REQUEST, "unable to parse \"" STR_FMT "\" as a port",
                               STR_ARG(text));
            json_append(a, json_array_at(a, options, "ports"), json_new_i64(a, (int64_t)port));
        }
    }
    return 0;
}

static void decode_session(struct arena *a, const struct url_query *q, enum pod_query_names names,
                           struct json *options)
{
    const struct str container = url_query_get(q, "container");
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (url_query_flag(q, flags[i].api) ||
            (names == POD_QUERY_KUBELET && url_query_flag(q, flags[i].kubelet)))
            json_set_bool(a, options, flags[i].api, true);
    if (container.n && names == POD_QUERY_API)
        json_set_str(a, options, "container", container);
}

int pod_stream_options_decode(struct arena *a, const struct url_query *q, enum pod_stream stream,
                              enum pod_query_names names, struct json **ret_options,
                              struct err *err)
{
    struct json *options = json_new(a, JSON_OBJECT);
    int rc = 0;
    if (stream == POD_PORT_FORWARD)
        rc = decode_ports(a, q, names == POD_QUERY_API ? "ports" : "port", options, err);
    else
        decode_session(a, q, names, options);
    if (stream == POD_EXEC)
        rc = decode_command(a, q, options, err);
    if (rc == 0 && a->failed)
        rc = err_set(err, E_NOMEM, "out of memory");
    if (rc == 0)
        *ret_options = options;
    return rc;
}

void pod_stream_options_encode(struct buf *target, const struct json *options)
{
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++)
        if (json_bool(json_get(options, flags[i].api), false))
            url_query_append(target, flags[i].kubelet, STR("1"));
    for (const struct json *word = json_first(json_get(options, "command")); word;
         word = word->next)
        url_query_append(target, "command", json_str(word));
    for (const struct json *port = json_first(json_get(options, "ports")); port; port = port->next)
        encode_count(target, "port", json_i64(port, 0));
}
