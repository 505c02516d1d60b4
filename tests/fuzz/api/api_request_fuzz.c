/*
 * API requests (request/script.h) against a whole control plane with two Nodes. The controllers and
 * the scheduler run after each request. Every input starts from the same state, in a child process.
 *
 * Properties:
 *  1. Every request gets a response that decodes. An error is a Status with the same code.
 *  2. A request that is rejected as invalid, and a dry run, write nothing.
 *  3. An object that was written passes strict decoding, and is valid as an update of itself.
 *  4. The control plane does not spin, and frees all its memory.
 */
#include "kube/schema/protobuf/protobuf.h"
#include "lib/base/log.h"
#include "lib/codec/yaml/yaml.h"
#include "tests/fuzz/api/request/plane.h"
#include "tests/fuzz/api/request/script.h"
#include "tests/fuzz/child.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum {
    BYTES_MAX = 256 << 20,
    ROOM_BYTES = 64 << 10,
    WILDCARD_OBJECTS = 3,
    RESPONSE_TIMEOUT_S = 120
};
#define JSON      "application/json"
#define YAML      "application/yaml"
#define PROTOBUF  "application/vnd.kubernetes.protobuf"
#define RESOURCES "{\"cpu\":4,\"memory\":\"8Gi\",\"pods\":20,\"example.com/it\":2}"
#define NODE(n)                                                                             \
    "POST /api/v1/nodes json admin {\"metadata\":{\"name\":\"n" n "\",\"labels\":{"         \
    "\"kubernetes.io/hostname\":\"n" n "\",\"zone\":\"" n "\"}},\"status\":{"               \
    "\"capacity\":" RESOURCES ",\"conditions\":[{\"type\":\"Ready\",\"status\":\"True\"}]," \
    "\"addresses\":[{\"type\":\"InternalIP\",\"address\":\"10.0.0." n "\"}]}}\n"

static const struct format {
    const char *name, *content_type, *accept;
} formats[] = {
    {"json", JSON, JSON},
    {"yaml", YAML, YAML},
    {"protobuf", PROTOBUF, PROTOBUF "," JSON},
    {"table", JSON, JSON ";as=Table;v=v1;g=meta.k8s.io," JSON},
    {"merge", "application/merge-patch+json", JSON},
    {"strategic", "application/strategic-merge-patch+json", JSON},
    {"jsonpatch", "application/json-patch+json", JSON},
    {"apply", "application/apply-patch+yaml", JSON},
};

struct response {
    struct response *previous;
    struct api_request *request;
    int status;
    bool ended, watch;
    struct str content_type;
    struct buf body;
    struct json *object; /* NULL: the body is not one */
};

static struct plane plane;
static struct arena arena;
static struct response *responses; /* watches stay open until the end of the script */

static bool on_head(void *ctx, int status, const struct api_header *headers, size_t count)
{
    struct response *r = ctx;
    ASSERT(!r->status && !r->ended);
    r->status = status;
    for (const struct api_header *h = headers; count--; h++) {
        ASSERT(str_find_byte(h->value, '\n') < 0);
        r->watch |= str_is(h->name, API_HEADER_WATCH);
        if (str_is(h->name, "content-type"))
            r->content_type = arena_str(&arena, h->value);
    }
    return true;
}

static int64_t on_body(void *ctx, struct str bytes)
{
    struct response *r = ctx;
    ASSERT(r->status && !r->ended);
    buf_append_str(&r->body, bytes);
    return 0;
}

static void on_end(void *ctx)
{
    struct response *r = ctx;
    ASSERT(!r->ended);
    r->ended = true;
}

static void on_proxy(void *ctx, const struct api_proxy_target *to)
{
    ASSERT(to->host && to->target);
    on_end(ctx);
}

static const struct format *format_of(const struct step *s)
{
    for (size_t i = 0; i < sizeof formats / sizeof formats[0]; i++)
        if (str_is(s->format, formats[i].name))
            return &formats[i];
    return &formats[0];
}

static struct api_peer peer_of(const struct step *s)
{
    static const char *const masters[] = {"system:masters", NULL};
    static const char *const nodes[] = {"system:nodes", NULL};
    static const char *const none[] = {NULL};
    const bool node = str_is(s->user, "node"), user = str_is(s->user, "user");
    return (struct api_peer){.has_cert = true,
                             .cert_user = node   ? "system:node:n1"
                                          : user ? "user"
                                                 : "admin",
                             .cert_groups = node   ? nodes
                                            : user ? none
                                                   : masters};
}

static void encode(struct buf *out, const struct step *s)
{
    const struct schema_type *type = step_body_type(&arena, s);
    struct schema_gvk gvk;
    struct json *j;
    if (json_parse(&arena, s->body, NULL, &j, NULL) < 0 || !json_is(j, JSON_OBJECT)) {
        buf_append_str(out, s->body);
        return;
    }
    if (type && !json_get(j, "kind") && schema_type_gvk(type, 0, &gvk)) {
        json_set_cstr(&arena, j, "kind", gvk.kind);
        json_set_cstr(
            &arena, j, "apiVersion",
            arena_printf(&arena, "%s%s%s", gvk.group, *gvk.group ? "/" : "", gvk.version));
    }
    if (str_is(s->format, "protobuf") && type &&
        schema_check(&arena, type, j, SCHEMA_FORMAT, NULL, NULL) == 0)
        ASSERT(protobuf_encode(type, j, out) == 0);
    else if (str_is(s->format, "yaml"))
        yaml_write(out, j);
    else
        json_write(out, j);
}

static void decode(struct response *r)
{
    const struct str body = buf_str(&r->body);
    struct err err = {0};
    int rc = 0;
    if (str_starts(r->content_type, STR(JSON)))
        rc = json_parse(&arena, body, &json_options_trusted, &r->object, &err);
    else if (str_is(r->content_type, YAML))
        rc = yaml_parse_manifest(&arena, body, NULL, &r->object, &err);
    else if (str_is(r->content_type, PROTOBUF))
        rc = protobuf_decode(&arena, body, &r->object, &err);
    /* As upstream's, an error in protobuf quotes the request's bytes, and Go accepts any. */
    if (r->status >= 400 && str_is(r->content_type, PROTOBUF) && strstr(err.text, "is not UTF-8"))
        return;
    if (rc < 0)
        log_err("%s: " STR_FMT, err.text, STR_ARG(body));
    ASSERT(rc == 0);
    if (r->object && r->status >= 400)
        ASSERT(json_path_i64(r->object, "code", 0) == r->status);
}

static struct response *send_request(const struct step *s)
{
    static const struct api_reply_ops ops = {
        .head = on_head, .body = on_body, .end = on_end, .proxy = on_proxy};
    const struct api_header headers[] = {{STR("content-type"), str_of(format_of(s)->content_type)},
                                         {STR("accept"), str_of(format_of(s)->accept)}};
    struct response *r = arena_zalloc(&arena, sizeof *r);
    struct buf body;
    r->previous = responses;
    responses = r;
    buf_init(&r->body, BYTES_MAX);
    buf_init(&body, BYTES_MAX);
    encode(&body, s);
    const struct api_call call = {.method = arena_str(&arena, s->method).p,
                                  .target = s->target,
                                  .headers = headers,
                                  .header_count = sizeof headers / sizeof headers[0],
                                  .peer = peer_of(s),
                                  .body = buf_str(&body)};
    ASSERT(api_handle(plane.api, &call, &ops, r, &r->request) == 0);
    buf_done(&body);
    for (int seconds = 0; !r->ended && !r->watch;)
        if (!simulation_turn(&plane.sim) && !r->ended && !r->watch) {
            ASSERT(seconds++ < RESPONSE_TIMEOUT_S);
            simulation_skip(&plane.sim, 1000);
        }
    if (!r->watch && buf_len(&r->body))
        decode(r);
    log_debug("%d %s " STR_FMT " %s", r->status, call.method, STR_ARG(s->target),
              json_path_cstr(r->object, "message"));
    return r;
}

/* Admission policies deny with the same codes. */
static bool is_invalid(const struct response *r)
{
    return (r->status == 400 || r->status == 422) &&
           !strstr(json_path_cstr(r->object, "message"), "denied request");
}

static void check_written(const struct step *s, const struct json *written)
{
    const struct schema_resource *resource = step_resource(&arena, s);
    const unsigned verbs = SCHEMA_GET | SCHEMA_UPDATE;
    if (!resource || (schema_resource_verbs(resource) & verbs) != verbs)
        return;
    const struct str parts[] = {step_path(s), STR("/"), json_path_str(written, "metadata.name")};
    struct step again = {.method = STR("GET"), .body = STR("")};
    again.target = arena_join(&arena, parts, str_is(s->method, "POST") ? 3 : 1);
    const struct response *r = send_request(&again);
    if (r->status != 200 || !parts[2].n || strpbrk(parts[2].p, "?#"))
        return;
    again.method = STR("PUT");
    again.target = str_of(
        arena_printf(&arena, STR_FMT "?dryRun=All&fieldValidation=Strict", STR_ARG(again.target)));
    again.body = buf_str(&r->body);
    r = send_request(&again);
    if (is_invalid(r))
        log_err("%s", json_path_cstr(r->object, "message"));
    ASSERT(!is_invalid(r));
}

/* This and the following functions return false once the control plane stays busy. */
static bool run_request(const struct step *s)
{
    const int64_t revision = store_revision(plane.store), start_ns = plane.sim.now_ns;
    const struct response *r = send_request(s);
    const bool deletes = str_is(s->method, "DELETE"); /* its body overrides the query */
    const bool dry_run = !deletes && str_ends(s->target, STR("?dryRun=All"));
    const bool wrote = store_revision(plane.store) != revision;
    if ((is_invalid(r) || dry_run) && plane.sim.now_ns == start_ns)
        ASSERT(!wrote);
    if (!plane_settle(&plane))
        return false;
    if (wrote && !deletes && r->status / 100 == 2)
        check_written(s, r->object);
    return plane_settle(&plane);
}

static bool run_wildcard(const struct step *s, size_t at)
{
    const struct step list = {.method = STR("GET"), .target = {s->target.p, at}, .body = STR("")};
    const struct json *item = json_first(json_get(send_request(&list)->object, "items"));
    for (int i = 0; item && i < WILDCARD_OBJECTS; i++, item = item->next) {
        const struct str parts[] = {{s->target.p, at + 1},
                                    json_path_str(item, "metadata.name"),
                                    {s->target.p + at + 2, s->target.n - at - 2}};
        struct step one = *s;
        one.target = arena_join(&arena, parts, 3);
        if (!run_request(&one))
            return false;
    }
    return true;
}

static bool run_step(const struct step *s)
{
    const ptrdiff_t wildcard = str_find(s->target, STR("/*"));
    uint64_t seconds;
    if (!str_is(s->method, "WAIT"))
        return wildcard < 0 ? run_request(s) : run_wildcard(s, (size_t)wildcard);
    if (str_to_u64(s->target, &seconds) == 0)
        simulation_skip(&plane.sim, (int64_t)(seconds % 1000000) * 1000);
    return plane_settle(&plane);
}

static void run_script(struct str text)
{
    struct script script;
    script_parse(text, &script);
    arena_init(&arena, BYTES_MAX);
    for (size_t i = 0; i < script.count; i++)
        if (!run_step(&script.steps[i])) {
            log_debug("stopping at line %zu: the controllers keep writing", i + 1);
            break;
        }
    for (; responses; responses = responses->previous) {
        if (!responses->ended)
            api_request_cancel(responses->request);
        buf_done(&responses->body);
    }
    arena_done(&arena);
}

static void run_input(struct str input)
{
    run_script(input);
    plane_done(&plane);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (!plane.api) {
        struct store_stats stats;
        plane_init(&plane);
        run_script(STR(NODE("1") NODE("2") "WAIT 5\nWAIT 1\nWAIT 1\nWAIT 1"));
        store_stats(plane.store, &stats);
        ASSERT(stats.used_bytes + ROOM_BYTES < stats.quota_bytes);
    }
    ASSERT(child_run(run_input, str_make(data, size)));
    return 0;
}
