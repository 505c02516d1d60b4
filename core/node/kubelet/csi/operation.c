/* See operation.h. */
#include "node/kubelet/csi/operation.h"

#include "lib/base/assert.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/json_index.h"
#include "node/kubelet/metrics/op_metrics.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/status/events.h"

enum {
    BACKOFF_MAX_MS = 122 * 1000,
    UNREACHABLE_BACKOFF_MAX_MS = 8 * 1000, /* a driver may restart without registering again */
    REQUEST_MAX_BYTES = 3 * 1024 * 1024,
};

/* ---- events ---- */

static void report_to_pod(const struct csi_operation *op, const struct csi_mount *m,
                          const char *reason, const char *verb, const char *text)
{
    struct node *n = op->volume->csi->node;
    struct pod *p = m ? pods_get(n, m->pod_uid) : NULL;
    const char *name = m ? m->name : op->volume->key;
    if (p && p->object && !p->api_gone)
        events_pod(p, NULL, "Warning", reason, "%s %s for volume \"%s\" : %s", op->phase->title,
                   verb, name, text);
    else
        events_node(n, "Warning", reason, "%s %s for volume \"%s\" : %s", op->phase->title, verb,
                    name, text);
}

static void report(const struct csi_operation *op, const char *reason, const char *verb,
                   const char *text)
{
    struct csi_mount *m;
    log_warn("%s %s for volume %s: %s", op->phase->title, verb, op->volume->key, text);
    if (!op->mount || !op->mount->released || op->backoff == &op->mount->backoff)
        report_to_pod(op, op->mount, reason, verb, text);
    LIST_EACH (m, &op->volume->mounts, volume_link) {
        if (m != op->mount && !m->released && !m->usable && op->phase->whole_volume)
            report_to_pod(op, m, reason, verb, text);
    }
}

void csi_operation_report_slow(struct csi_operation *op)
{
    struct csi_mount *m;
    struct err text;
    if (op->slow_reported || !op->phase->reason)
        return;
    op->slow_reported = true;
    err_set(&text, E_TIMEOUT, "%s (CSI driver %s) has taken more than %d seconds", op->waits_for,
            op->volume->driver, CSI_SLOW_MS / 1000);
    report_to_pod(op, op->mount, "SlowVolumeOperation", "is still running", text.text);
    LIST_EACH (m, &op->volume->mounts, volume_link) {
        if (m != op->mount && !m->usable)
            report_to_pod(op, m, "SlowVolumeOperation", "is still running", text.text);
    }
}

/* ---- steps ---- */

void csi_operation_start(struct csi_volume *v, const struct csi_operation_plan *plan)
{
    const struct csi_driver *driver = csi_driver_find(v->csi, v->driver);
    ASSERT(!v->operation);
    struct csi_operation *op = v->operation = mem_alloc(sizeof *op);
    if (!op) {
        log_err("volume %s: out of memory; will retry", v->key);
        loop_timer_set(v->csi->node->loop, &v->timer, UNREACHABLE_BACKOFF_MAX_MS);
        return;
    }
    *op = (struct csi_operation){.volume = v,
                                 .mount = plan->mount,
                                 .steps = plan->steps,
                                 .phase = plan->phase,
                                 .backoff = plan->backoff,
                                 .capabilities = driver ? driver->capabilities : 0};
    arena_init(&op->memory, LIMIT_REQUEST_ARENA);
    op->spec = csi_parse(&op->memory, str_of(op->mount ? op->mount->spec : NULL));
    op->driver_spec = json_get(csi_driver_object(v->csi, &op->memory, v->driver), "spec");
    op->hidden = json_new(&op->memory, JSON_ARRAY);
    csi_operation_next(op);
}

void csi_operation_free(struct csi_operation *op)
{
    if (op->api_call)
        client_cancel(op->volume->csi->node->client, op->api_call);
    plugin_call_cancel(op->driver_call);
    op->volume->operation = NULL;
    arena_done(&op->memory);
    mem_free(op);
}

void csi_operation_end(struct csi_operation *op)
{
    struct csi_volume *v = op->volume;
    if (op->failure.code && op->backoff)
        csi_backoff_fail(op->backoff, csi_now_ms(v->csi),
                         op->driver_unreachable ? UNREACHABLE_BACKOFF_MAX_MS : BACKOFF_MAX_MS);
    if (op->failure.code && op->phase->reason)
        report(op, op->phase->reason, "failed", op->failure.text);
    csi_operation_free(op);
    csi_volume_wake(v);
}

void csi_operation_next(struct csi_operation *op)
{
    if (op->memory.failed)
        csi_operation_fail(op, "out of memory");
    else if (*op->steps)
        (*op->steps++)(op);
    else
        csi_operation_end(op);
}

void csi_operation_fail_after(struct csi_operation *op, csi_step_fn *const *steps, const char *why)
{
    if (!op->failure.code)
        csi_text_sanitize(str_of(why), NULL, &op->failure); /* it may end within a character */
    op->failure.code = E_UNAVAILABLE;
    op->steps = steps;
    if (steps)
        csi_operation_next(op);
    else
        csi_operation_end(op);
}

void csi_operation_fail(struct csi_operation *op, const char *fmt, ...)
{
    char text[sizeof op->failure.text];
    va_list arguments;
    va_start(arguments, fmt);
    str_shorten_vformat(text, sizeof text, fmt, arguments);
    va_end(arguments);
    csi_operation_fail_after(op, NULL, text);
}

static void fail_unregistered(struct csi_operation *op)
{
    csi_operation_fail(op, "driver name %s not found in the list of registered CSI drivers",
                       op->volume->driver);
}

void csi_step_require_driver(struct csi_operation *op)
{
    if (csi_driver_find(op->volume->csi, op->volume->driver))
        csi_operation_next(op);
    else
        fail_unregistered(op);
}

/* ---- calls ---- */

static void begin_call(struct csi_operation *op, const char *waits_for)
{
    op->waits_for = waits_for;
    op->call_started_ms = csi_now_ms(op->volume->csi);
    op->slow_reported = false;
    csi_volume_wake(op->volume);
}

static void on_api_reply(void *ctx, const struct client_reply *r)
{
    struct csi_operation *op = ctx;
    op->api_call = NULL;
    op->api_done(op, r);
}

void csi_operation_api(struct csi_operation *op, const char *method, const char *path,
                       const struct json *body, csi_api_fn *done)
{
    const struct csi_api_request r = {method, path, body, on_api_reply, op};
    op->api_done = done;
    begin_call(op, "a request to the API server");
    int rc = op->memory.failed ? -E_NOMEM : csi_api_send(op->volume->csi->node, &r, &op->api_call);
    if (rc < 0)
        csi_operation_fail(op, "cannot send a request to the API server: %s", err_text(rc));
}

static void on_dir_result(void *ctx, const struct runtime_result *r,
                          const struct runtime_streams *streams)
{
    struct csi_operation *op = ctx;
    (void)streams;
    if (op->dir_done)
        op->dir_done(op, r);
    else if (r->rc < 0)
        csi_operation_fail(op, "%s", r->message);
    else
        csi_operation_next(op);
}

void csi_operation_dir(struct csi_operation *op, const struct volume_dir_call *call,
                       csi_dir_fn *done)
{
    struct runtime *rt = op->volume->csi->node->runtime;
    if (op->memory.failed) {
        csi_operation_fail(op, "out of memory");
        return;
    }
    op->dir_done = done;
    begin_call(op, call->action == VOLUME_DIR_SET_GROUP ? "applying fsGroup"
                                                        : "an update of its directories");
    rt->ops->volume_dir(rt->self, call, on_dir_result, op);
}

static void on_driver_result(void *ctx, const struct plugin_result *raw)
{
    struct csi_operation *op = ctx;
    struct csi *c = op->volume->csi;
    struct csi_driver *driver = csi_driver_find(c, op->volume->driver);
    struct plugin_result r = *raw;
    struct err text, message;
    op->driver_call = NULL;
    op->driver_unreachable = !r.sent;
    op_metrics_csi_call(c->node, op->volume->driver, csi_method_path(op->method),
                        plugin_status_name(r.status), csi_now_ms(c) - op->call_started_ms);
    if (r.failure) {
        csi_text_sanitize(str_of(r.failure), op->hidden, &text);
        err_set(&message, E_UNAVAILABLE, "%s of CSI driver %s: %s", csi_method_name(op->method),
                op->volume->driver, text.text);
        r.failure = message.text;
    }
    /* Its container may have been replaced by another version. */
    if (r.failure && r.sent && driver && op->method != CSI_GET_STATS)
        csi_driver_refresh_capabilities(driver);
    op->call_done(op, &r);
}

void csi_operation_call(struct csi_operation *op, enum csi_method method,
                        const struct csi_request *request, csi_call_fn *done)
{
    struct csi *c = op->volume->csi;
    const struct csi_driver *driver = csi_driver_find(c, op->volume->driver);
    struct buf message CLEANUP_BUF;
    buf_init(&message, REQUEST_MAX_BYTES);
    csi_request_encode(&message, method, request);
    const struct plugin_request q = {
        driver ? driver->socket : NULL,  csi_method_path(method),      op->volume->driver, &message,
        .timeout_s = CSI_CALL_TIMEOUT_S, .finished = on_driver_result, .ctx = op};
    op->method = method;
    op->call_done = done;
    begin_call(op, csi_method_name(method));
    if (driver && !op->memory.failed && (op->driver_call = plugin_call(c->node->plugins, &q)))
        return;
    done(op,
         &(struct plugin_result){.status = GRPC_UNAVAILABLE,
                                 .failure = driver ? "the request is too large, or memory ran out"
                                                   : "the CSI driver has been deregistered"});
}

struct csi_request csi_operation_request(struct csi_operation *op)
{
    const struct csi_volume *v = op->volume;
    const struct csi_mount *m = op->mount;
    struct arena *a = &op->memory;
    bool stages = (op->capabilities & CSI_CAN_STAGE) && !v->ephemeral;
    return (struct csi_request){
        .volume_id = v->handle,
        .staging_path = stages ? csi_path_absolute(a, v->csi, csi_path_staging(a, v)) : NULL,
        .target_path = m ? csi_path_absolute(a, v->csi, csi_path_target(a, m)) : NULL,
        .publish_context = op->publish_context,
        .volume_context = json_path(op->spec, "csi.volumeAttributes"),
        .secrets = op->secrets,
        .block = v->block_name != NULL,
        .read_only = m && m->read_only,
        .fs_type = json_path_cstr(op->spec, "csi.fsType"),
        .mount_flags = json_get(op->spec, "mountOptions"),
        .access_mode = json_str(json_first(json_get(op->spec, "accessModes"))),
        .capabilities = op->capabilities};
}

/* ---- secrets: read for each call, and kept only in the operation's memory ---- */

static void on_secret(struct csi_operation *op, const struct client_reply *r)
{
    struct arena *a = &op->memory;
    const struct json *secret = r->rc == 0 ? csi_parse(a, r->body) : NULL;
    struct json *values = json_new(a, JSON_OBJECT);
    if (!secret) {
        csi_operation_fail(op, "fetching %s failed: %s", op->waits_for,
                           r->rc < 0 ? r->message : "the response cannot be read");
        return;
    }
    CLEANUP_JSON_INDEX struct json_index members = json_index_of(values);
    for (const struct json *j = json_first(json_get(secret, "data")); j; j = j->next) {
        char *bytes = arena_alloc(a, json_str(j).n + 3);
        size_t size = 0;
        if (!bytes || base64_decode(bytes, &size, json_str(j)) < 0) {
            csi_operation_fail(op, "cannot decode key %s of %s", j->key.p, op->waits_for);
            return;
        }
        json_index_set(&members, a, j->key, json_new_str(a, str_make(bytes, size)));
        json_append(a, op->hidden, json_new_str(a, str_make(bytes, size)));
    }
    op->secrets = values;
    csi_operation_next(op);
}

void csi_operation_fetch_secret(struct csi_operation *op, const char *reference)
{
    const struct json *ref = json_get(json_get(op->spec, "csi"), reference);
    const struct pod *p = pods_get(op->volume->csi->node, op->mount->pod_uid);
    const char *name = json_path_cstr(ref, "name");
    const char *ns = op->volume->ephemeral ? p->namespace : json_path_cstr(ref, "namespace");
    op->secrets = NULL;
    if (!name[0]) {
        csi_operation_next(op);
        return;
    }
    const struct csi_api_request r = {
        "GET", client_path(&op->memory, NULL, "v1", ns, "secrets", name, NULL), NULL, on_api_reply,
        op};
    op->api_done = on_secret;
    begin_call(op, arena_printf(&op->memory, "%s %s/%s", reference, ns, name));
    if (op->memory.failed || csi_api_send(op->volume->csi->node, &r, &op->api_call) < 0)
        csi_operation_fail(op, "cannot request its %s from the API server", reference);
}
