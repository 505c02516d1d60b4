/*
 * The plugin watcher: registers plugins that put a socket into plugins_registry.
 *
 *   socket appears -> GetInfo -> NotifyRegistrationStatus ... socket goes, or nobody listens at it
 *
 * Of several instances of a DRA driver, as during its update, the newest is asked. When the last
 * has been gone for a while, the driver's ResourceSlices of this node are deleted.
 */
#include "lib/base/field.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/names.h"
#include "lib/port/fd.h"
#include "node/kubelet/context.h"
#include "node/kubelet/csi/csi.h"
#include "node/kubelet/plugins/dra_health.h"
#include "node/kubelet/plugins/plugins_int.h"

enum { RESPONSE_S = 10, WIPE_AFTER_MS = 30 * 1000, IDENTITY_BYTES = 80 };

struct watched_plugin {
    char path[PLUGIN_PATH_BYTES], identity[IDENTITY_BYTES]; /* identities ascend with time */
    struct plugin_call *call;
    bool seen, on_response, failure_logged;
    struct dra_driver driver; /* without a version: it is none */
};

struct departure {
    struct plugins *plugins;
    char name[PLUGIN_NAME_BYTES];
    int64_t at_ms;
    struct client_call *wipe;
};

const struct dra_driver *plugin_watcher_driver(const struct plugins *pl, const char *name)
{
    const struct watched_plugin *newest = NULL;
    struct map_iter it;
    void *value;
    for (map_iter_init(&pl->plugin_watcher, &it);
         map_iter_next(&pl->plugin_watcher, &it, NULL, &value);) {
        const struct watched_plugin *r = value;
        if (r->driver.version && cstr_eq(r->driver.name, name) &&
            (!newest || strcmp(r->identity, newest->identity) > 0))
            newest = r;
    }
    return newest ? &newest->driver : NULL;
}

/* ---- drivers that have gone ---- */

static void departure_free(void *departure)
{
    struct departure *d = departure;
    if (d && d->wipe)
        client_cancel(d->plugins->node->client, d->wipe);
    mem_free(d);
}

static void await_return(struct plugins *pl, struct str name)
{
    if (name.n >= PLUGIN_NAME_BYTES) {
        log_warn("the plugin checkpoint names a DRA driver that cannot exist: " STR_FMT,
                 STR_ARG(name));
        return;
    }
    struct departure *d = mem_alloc(sizeof *d);
    if (!d || map_set(&pl->departed, name, d, NULL) < 0) {
        mem_free(d);
        return;
    }
    *d = (struct departure){.plugins = pl, .at_ms = loop_now_ms(pl->node->loop)};
    STR_MUST_COPY(d->name, sizeof d->name, name);
}

void plugin_watcher_expect(struct plugins *pl)
{
    for (const struct json *j = json_first(json_get(pl->checkpoint, "drivers")); j; j = j->next)
        await_return(pl, j->key);
}

static void depart(struct plugins *pl, struct watched_plugin *r)
{
    bool was_driver = r->driver.version != NULL;
    csi_driver_deregister(pl->node, r->path);
    r->driver.version = NULL;
    r->on_response = false;
    if (was_driver)
        dra_health_restart(pl, r->driver.name);
    if (!was_driver || plugin_watcher_driver(pl, r->driver.name))
        return;
    log_info("the DRA driver %s is gone", r->driver.name);
    await_return(pl, str_of(r->driver.name));
}

static void wiped(void *ctx, const struct client_reply *reply)
{
    struct departure *d = ctx;
    d->wipe = NULL;
    if (reply->rc < 0) {
        log_warn("deleting the ResourceSlices of %s: %s", d->name, reply->message);
        return;
    }
    json_remove(json_get(d->plugins->checkpoint, "drivers"), d->name);
    checkpoint_save(d->plugins);
    departure_free(map_remove(&d->plugins->departed, str_of(d->name)));
}

static void wipe(struct departure *d)
{
    const struct node *n = d->plugins->node;
    struct buf path CLEANUP_BUF = {0};
    buf_init(&path, 4 * PLUGIN_NAME_BYTES);
    buf_printf(&path,
               "/apis/resource.k8s.io/v1/"
               "resourceslices?fieldSelector=spec.nodeName%%3D%s,spec.driver%%3D%s",
               n->o.node_name, d->name);
    const struct client_request q = {.method = "DELETE", .path = buf_cstr(&path)};
    if (path.failed || client_do(n->client, &q, wiped, d, &d->wipe) < 0)
        d->wipe = NULL; /* at the next tick */
}

/* ---- registering ---- */

static bool supports(struct str info, const char *version)
{
    for (struct str one; proto_next(&info, 4, &one);)
        if (str_is(one, version))
            return true;
    return false;
}

static int take_driver(struct plugins *pl, struct watched_plugin *r, struct str info,
                       struct str endpoint, struct err *err)
{
    struct dra_driver *d = &r->driver;
    struct str name = proto_bytes(info, 2);
    if (names_dns1123_subdomain(name) || !str_copy(d->name, sizeof d->name, name) ||
        !str_copy(d->socket, sizeof d->socket, endpoint))
        return err_set(
            err, E_INVALID,
            "a driver's name must be a DNS subdomain, and its endpoint shorter than %d bytes",
            PLUGIN_PATH_BYTES);
    d->version = supports(info, "v1.DRAPlugin")        ? "v1"
                 : supports(info, "v1beta1.DRAPlugin") ? "v1beta1"
                                                       : NULL;
    if (!d->version)
        return err_set(err, E_UNSUPPORTED,
                       "the driver supports neither v1.DRAPlugin nor v1beta1.DRAPlugin");
    log_info("the DRA driver %s is registered", d->name);
    departure_free(map_remove(&pl->departed, name));
    json_set_bool(&pl->memory, json_object_at(&pl->memory, pl->checkpoint, "drivers"), d->name,
                  true);
    checkpoint_save(pl);
    dra_health_restart(pl, d->name);
    plugins_wake(pl);
    return 0;
}

static void notify(struct plugins *pl, struct watched_plugin *r, const char *failure)
{
    struct buf status CLEANUP_BUF = {0};
    if (failure)
        log_warn("the plugin at %s is refused: %s", r->path, failure);
    buf_init(&status, 2 * sizeof(struct err));
    protowire_put_bool(&status, 1, !failure);
    proto_put_text(&status, 2, failure);
    const struct plugin_request q = {r->path,
                                     "/pluginregistration.Registration/NotifyRegistrationStatus",
                                     r->path, &status, .timeout_s = RESPONSE_S};
    r->on_response = plugin_call(pl, &q) != NULL;
}

static void csi_registered(struct node *n, const char *path, const char *failure)
{
    struct watched_plugin *r = map_get(&n->plugins->plugin_watcher, str_of(path));
    notify(n->plugins, r, failure);
    r->on_response = !failure; /* else it is tried again at the next tick */
}

/* -E_AGAIN: csi_registered follows. */
static int take_csi_driver(struct plugins *pl, const struct watched_plugin *r, struct str info,
                           struct str endpoint, struct err *err)
{
    struct arena a CLEANUP_ARENA;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    const struct csi_registration registration = {r->path, proto_bytes(info, 2), endpoint,
                                                  proto_strings(&a, info, 4), csi_registered};
    int rc = csi_driver_register(pl->node, &registration, err);
    return rc < 0 ? rc : -E_AGAIN;
}

static int take_info(struct plugins *pl, struct watched_plugin *r, struct str info, struct err *err)
{
    struct str type = proto_bytes(info, 1), endpoint = proto_bytes(info, 3);
    if (!endpoint.n)
        endpoint = str_of(r->path);
    if (str_is(type, "DRAPlugin"))
        return take_driver(pl, r, info, endpoint, err);
    if (str_is(type, "CSIPlugin"))
        return take_csi_driver(pl, r, info, endpoint, err);
    if (str_is(type, "DevicePlugin"))
        return device_plugin_add(pl,
                                 supports(info, "v1beta1") ? STR("v1beta1") : proto_bytes(info, 4),
                                 proto_bytes(info, 2), endpoint, err);
    return err_set(err, E_UNSUPPORTED,
                   "plugins of type \"" STR_FMT
                   "\" are not supported by this kubelet: CSIPlugin, DRAPlugin and "
                   "DevicePlugin are",
                   STR_ARG(type));
}

static void got_info(struct plugins *pl, const char *path, const char *failure, struct str info)
{
    struct watched_plugin *r = map_get(&pl->plugin_watcher, str_of(path));
    struct err err = {0};
    r->call = NULL;
    if (failure && !r->failure_logged)
        log_warn("the plugin at %s does not respond: %s; check its pod, or delete a stale socket",
                 path, failure);
    r->failure_logged = failure != NULL;
    if (failure)
        depart(pl, r);
    if (failure || r->on_response)
        return;
    int rc = take_info(pl, r, info, &err);
    if (rc == -E_AGAIN)
        r->on_response = true;
    else
        notify(pl, r, rc < 0 ? err.text : NULL);
}

static void query_info(struct plugins *pl, struct watched_plugin *r)
{
    const struct plugin_request q = {r->path, "/pluginregistration.Registration/GetInfo", r->path,
                                     .timeout_s = RESPONSE_S, .done = got_info};
    r->call = plugin_call(pl, &q);
}

/* ---- the directory ---- */

static void forget(struct plugins *pl, struct watched_plugin *r)
{
    plugin_call_cancel(r->call);
    depart(pl, r);
    mem_free(map_remove(&pl->plugin_watcher, str_of(r->path)));
}

static void see(struct plugins *pl, struct str path, struct str identity)
{
    struct watched_plugin *r = map_get(&pl->plugin_watcher, path);
    if (r && str_is(identity, r->identity)) {
        r->seen = true;
        return;
    }
    if (r)
        forget(pl, r);
    r = pl->plugin_watcher.count < PLUGINS_MAX ? mem_zalloc(sizeof *r) : NULL;
    if (!r || !str_copy(r->path, sizeof r->path, path) ||
        map_set(&pl->plugin_watcher, path, r, NULL) < 0) {
        log_warn(STR_FMT " is ignored: the limit is %d plugins", STR_ARG(path), PLUGINS_MAX);
        mem_free(r);
        return;
    }
    if (!str_copy(r->identity, sizeof r->identity, identity))
        r->identity[0] = 0;
    r->seen = true;
    query_info(pl, r);
}

static void listed(void *ctx, const struct runtime_result *result, const struct runtime_streams *s)
{
    struct plugins *pl = ctx;
    struct arena a CLEANUP_ARENA = {0};
    struct str all, path, identity;
    struct map_iter it;
    void *value;
    uint8_t tag;
    arena_init(&a, LIMIT_REQUEST_ARENA);
    struct err err = {0};
    int rc = plugins_read_file(&a, result, s, &all, &err);
    if (rc < 0 && !pl->unlisted)
        log_warn("new plugins cannot register: listing plugins_registry: %s", err.text);
    pl->unlisted = rc < 0;
    if (pl->unlisted)
        return;
    for (size_t at = 0;
         field_next(all, &at, &tag, &path) > 0 && field_next(all, &at, &tag, &identity) > 0;)
        see(pl, path, identity);
    for (map_iter_init(&pl->plugin_watcher, &it);
         map_iter_next(&pl->plugin_watcher, &it, NULL, &value);) {
        struct watched_plugin *r = value;
        if (r->seen)
            r->seen = false;
        else
            forget(pl, r);
    }
}

void plugin_watcher_changed(void *plugins, unsigned events)
{
    struct plugins *pl = plugins;
    struct runtime *rt = pl->node->runtime;
    char changes[16384];
    if (events)
        fd_read(pl->watch.fd, changes, sizeof changes);
    rt->ops->plugin_open(rt->self, RUNTIME_PLUGINS_LIST, "", STR(""), listed, pl);
}

/* A driver that was killed leaves its socket behind, so drivers are asked whether they live. */
void plugin_watcher_sync(struct plugins *pl)
{
    struct map_iter it;
    void *value;
    if (pl->unlisted)
        plugin_watcher_changed(pl, 0);
    for (map_iter_init(&pl->plugin_watcher, &it);
         map_iter_next(&pl->plugin_watcher, &it, NULL, &value);) {
        struct watched_plugin *r = value;
        if (!r->call && (!r->on_response || r->driver.version))
            query_info(pl, r);
    }
    for (map_iter_init(&pl->departed, &it); map_iter_next(&pl->departed, &it, NULL, &value);) {
        struct departure *d = value;
        if (!d->wipe && loop_now_ms(pl->node->loop) - d->at_ms >= WIPE_AFTER_MS)
            wipe(d);
    }
}

void plugin_watcher_clear(struct plugins *pl)
{
    int fd = pl->watch.fd;
    loop_fd_remove(pl->node->loop, &pl->watch);
    fd_close(fd);
    map_done(&pl->plugin_watcher, mem_free);
    map_done(&pl->departed, departure_free);
}
