/*
 * Registered CSI drivers.
 *
 *   registrar's socket -> NodeGetCapabilities -> NodeGetInfo -> registered ... the socket is gone
 *
 * Registration does not wait for the API, so that volumes can be unmounted without it.
 */
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "node/kubelet/csi/csi_int.h"
#include "node/kubelet/status/events.h"

struct csi_driver *csi_driver_find(const struct csi *c, const char *name)
{
    struct csi_driver *d;
    LIST_EACH (d, &c->drivers, link) {
        if (d->info && cstr_eq(d->name, name))
            return d;
    }
    return NULL;
}

static void driver_free(struct csi_driver *d)
{
    plugin_call_cancel(d->capabilities_call);
    plugin_call_cancel(d->info_call);
    loop_timer_cancel(d->csi->node->loop, &d->info_timer);
    list_remove(&d->link);
    mem_free(d->path);
    mem_free(d->name);
    mem_free(d->socket);
    mem_free(d->info);
    mem_free(d);
}

void csi_drivers_free(struct csi *c)
{
    while (!list_empty(&c->drivers))
        driver_free(LIST_FIRST(&c->drivers, struct csi_driver, link));
}

static struct plugin_call *query(struct csi_driver *d, enum csi_method method,
                                 plugin_result_fn *done)
{
    const struct plugin_request q = {d->socket,        csi_method_path(method),
                                     d->name,          .timeout_s = CSI_CALL_TIMEOUT_S,
                                     .finished = done, .ctx = d};
    return plugin_call(d->csi->node->plugins, &q);
}

/* Ends a registration. A registered driver keeps what it has said before. */
static void query_failed(struct csi_driver *d, enum csi_method method, const char *why)
{
    struct err text, message;
    csi_text_sanitize(str_of(why), NULL, &text);
    err_set(&message, E_UNAVAILABLE, "%s failed: %s", csi_method_name(method), text.text);
    if (d->info) {
        log_warn("CSI driver %s: %s", d->name, message.text);
        return;
    }
    events_node(d->csi->node, "Warning", "FailedCSIRegistration", "CSI driver %s: %s", d->name,
                message.text);
    d->done(d->csi->node, d->path, message.text);
    driver_free(d);
}

/* ---- NodeGetInfo ---- */

/* Another value would move the node out of the reach of existing volumes. */
static int check_topology(const struct csi *c, struct arena *a, const struct json *info,
                          struct err *err)
{
    const struct object *self = cache_get(c->node->self, "", c->node->o.node_name);
    const struct json *labels = self ? json_path(object_json(self, a), "metadata.labels") : NULL;
    for (const struct json *l = json_first(json_get(info, "labels")); l; l = l->next) {
        const struct json *existing = json_get_str(labels, l->key);
        if (existing && !json_equal(existing, l))
            return err_set(err, E_CONFLICT,
                           "detected topology value collision: driver reported \"%s\":\"%s\" but "
                           "existing label is \"%s\":\"%s\"",
                           l->key.p, json_cstr(l), l->key.p, json_cstr(existing));
    }
    return 0;
}

static void on_info(void *ctx, const struct plugin_result *r)
{
    struct csi_driver *d = ctx;
    struct arena a CLEANUP_ARENA;
    struct json *info = NULL;
    struct err err = {0};
    arena_init(&a, LIMIT_REQUEST_ARENA);
    d->info_call = NULL;
    csi_driver_schedule_info(d);
    int rc = r->failure ? err_set(&err, E_UNAVAILABLE, "%s", r->failure)
                        : csi_info_decode(&a, r->reply, &info, &err);
    if (rc == 0)
        rc = check_topology(d->csi, &a, info, &err);
    char *text = rc == 0 ? mem_strdup(node_json_text(&a, info)) : NULL;
    if (!text || a.failed) {
        mem_free(text);
        query_failed(d, CSI_GET_INFO, rc < 0 ? err.text : "out of memory");
        return;
    }
    bool first = !d->info;
    if (!cstr_eq(d->info, text))
        csi_node_info_update(d->csi->node, d->name);
    mem_free(d->info);
    d->info = text;
    if (!first)
        return;
    log_info("the CSI driver %s is registered", d->name);
    csi_driver_changed(d->csi, d->name);
    d->done(d->csi->node, d->path, NULL);
}

void csi_driver_refresh_info(struct csi_driver *d)
{
    if (!d->info_call && !(d->info_call = query(d, CSI_GET_INFO, on_info)))
        query_failed(d, CSI_GET_INFO, "out of memory");
}

static void on_info_timer(void *ctx)
{
    struct csi_driver *d = ctx;
    if (d->info)
        csi_driver_refresh_info(d);
}

int64_t csi_driver_info_period_s(const struct csi_driver *d)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    int64_t period_s = json_path_i64(csi_driver_object(d->csi, &a, d->name),
                                     "spec.nodeAllocatableUpdatePeriodSeconds", 0);
    return period_s < INT32_MAX ? period_s : INT32_MAX;
}

void csi_driver_schedule_info(struct csi_driver *d)
{
    int64_t period_s = csi_driver_info_period_s(d);
    if (period_s > 0)
        loop_timer_set(d->csi->node->loop, &d->info_timer, period_s * 1000);
    else
        loop_timer_cancel(d->csi->node->loop, &d->info_timer);
}

/* ---- NodeGetCapabilities ---- */

static void on_capabilities(void *ctx, const struct plugin_result *r)
{
    struct csi_driver *d = ctx;
    d->capabilities_call = NULL;
    if (r->failure) {
        if (!d->info) /* else the failure that caused this query has been reported */
            query_failed(d, CSI_GET_CAPABILITIES, r->failure);
        return;
    }
    unsigned before = d->capabilities;
    d->capabilities = csi_capabilities_decode(r->reply);
    if (!d->info)
        csi_driver_refresh_info(d);
    else if (d->capabilities != before)
        csi_driver_changed(d->csi, d->name);
}

void csi_driver_refresh_capabilities(struct csi_driver *d)
{
    if (!d->capabilities_call)
        d->capabilities_call = query(d, CSI_GET_CAPABILITIES, on_capabilities);
}

/* ---- registration ---- */

static bool supports_version_1(const struct json *versions)
{
    for (const struct json *v = json_first(versions); v; v = v->next)
        if (str_starts(str_trim(json_str(v)), STR("1.")) ||
            str_starts(str_trim(json_str(v)), STR("v1.")))
            return true;
    return false;
}

int csi_driver_register(struct node *n, const struct csi_registration *r, struct err *err)
{
    if (!csi_driver_name_valid(r->name))
        return err_set(err, E_INVALID,
                       "a CSI driver's name must be a DNS subdomain of at most %d characters",
                       CSI_NAME_MAX_BYTES);
    if (!supports_version_1(r->versions))
        return err_set(err, E_UNSUPPORTED, "a CSIPlugin must support a version 1.x of CSI");
    struct csi *c = csi_get(n);
    struct csi_driver *d = c && csi_watch_driver_objects(c) == 0 ? mem_alloc(sizeof *d) : NULL;
    if (!d)
        return err_set(err, E_NOMEM, "out of memory");
    *d = (struct csi_driver){.csi = c,
                             .path = mem_strdup(r->path),
                             .name = mem_strndup(r->name.p, r->name.n),
                             .socket = mem_strndup(r->endpoint.p, r->endpoint.n),
                             .done = r->done};
    loop_timer_init(&d->info_timer, on_info_timer, d);
    list_push_front(&c->drivers, &d->link);
    if (d->path && d->name && d->socket)
        csi_driver_refresh_capabilities(d);
    if (d->capabilities_call)
        return 0;
    driver_free(d);
    return err_set(err, E_NOMEM, "out of memory");
}

void csi_driver_deregister(struct node *n, const char *path)
{
    struct csi *c = n->volumes->csi;
    struct csi_driver *d;
    if (!c)
        return;
    LIST_EACH (d, &c->drivers, link) {
        if (!cstr_eq(d->path, path))
            continue;
        if (d->info) {
            log_info("the CSI driver %s at %s is deregistered", d->name, path);
            csi_node_info_update(n, d->name);
            csi_driver_changed(c, d->name);
        }
        driver_free(d);
        return;
    }
}
