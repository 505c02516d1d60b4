/* See dra_health.h. */
#include "node/kubelet/plugins/dra_health.h"

#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"

enum { DEFAULT_TIMEOUT_S = 30 };

struct driver_health {
    struct plugins *plugins;
    struct plugin_call *call;
    struct map devices; /* by device_key */
    bool unimplemented, failure_logged;
    char name[PLUGIN_NAME_BYTES];
};

/* ---- reports ---- */

static struct device_health *report_new(struct str report, int64_t now_ms)
{
    static const char *const names[] = {"Unknown", "Healthy", "Unhealthy"};
    char message[DEVICES_HEALTH_MESSAGE_BYTES + 1];
    struct str text = proto_bytes(report, 5);
    uint64_t health = proto_u64(report, 2);
    int64_t timeout_s = (int64_t)proto_u64(report, 4);
    timeout_s = timeout_s <= 0 ? DEFAULT_TIMEOUT_S : timeout_s > INT32_MAX ? INT32_MAX : timeout_s;
    str_shorten(message, sizeof message, utf8_valid(text) ? text : STR("(not UTF-8)"));
    struct device_health *h = mem_alloc(sizeof *h + strlen(message) + 1);
    if (!h)
        return NULL;
    h->expires_ms = now_ms + timeout_s * 1000;
    h->health = names[health < sizeof names / sizeof names[0] ? health : 0];
    memcpy(h->message, message, strlen(message) + 1);
    return h;
}

bool dra_health_update(struct map *devices, const char *driver, struct str response, int64_t now_ms)
{
    char pool[DEVICES_KEY], device[DEVICES_KEY], key[DEVICES_KEY];
    bool changed = false;
    for (struct str report; proto_next(&response, 1, &report);) {
        struct str id = proto_bytes(report, 1);
        if (!str_copy(pool, sizeof pool, proto_bytes(id, 1)) ||
            !str_copy(device, sizeof device, proto_bytes(id, 2)))
            continue; /* no device has such a name */
        device_key((struct device_id){driver, pool, device}, key);
        struct device_health *old = map_get(devices, str_of(key));
        struct device_health *new =
            old || devices->count < PLUGIN_DEVICES ? report_new(report, now_ms) : NULL;
        if (!new || map_set(devices, str_of(key), new, NULL) < 0) {
            log_warn(
                "health reports from %s on are ignored: out of memory, or more than %d devices",
                key, PLUGIN_DEVICES);
            mem_free(new);
            break;
        }
        changed |= !old || old->health != new->health || !cstr_eq(old->message, new->message);
        mem_free(old);
    }
    return changed;
}

bool dra_health_expire(struct map *devices, int64_t now_ms)
{
    size_t before = devices->count;
    struct map_iter it;
    struct str key;
    void *value;
    for (map_iter_init(devices, &it); map_iter_next(devices, &it, &key, &value);)
        if (((struct device_health *)value)->expires_ms <= now_ms)
            mem_free(map_remove(devices, key));
    return devices->count < before;
}

const struct device_health *dra_health_of(const struct plugins *pl, struct device_id id)
{
    char key[DEVICES_KEY];
    const struct driver_health *d = map_get(&pl->health, str_of(id.driver));
    return d ? map_get(&d->devices, str_of(device_key(id, key))) : NULL;
}

/* ---- streams ---- */

static void wake_pods(struct plugins *pl, const char *driver)
{
    plugins_wake_holders(pl, "claims", "driver", driver);
}

static void on_response(struct plugins *pl, const char *driver, struct str response)
{
    struct driver_health *d = map_get(&pl->health, str_of(driver));
    d->failure_logged = false;
    if (dra_health_update(&d->devices, driver, response, loop_now_ms(pl->node->loop)))
        wake_pods(pl, driver);
}

static void on_end(void *ctx, const struct plugin_result *r)
{
    struct driver_health *d = ctx;
    d->call = NULL;
    d->unimplemented = r->status == GRPC_UNIMPLEMENTED;
    if (r->failure && !d->unimplemented && !d->failure_logged)
        log_warn("watching the device health of the DRA driver %s: %s", d->name, r->failure);
    d->failure_logged = true;
    if (dra_health_expire(&d->devices, INT64_MAX))
        wake_pods(d->plugins, d->name);
}

static void watch(struct driver_health *d)
{
    const struct dra_driver *driver =
        d->call || d->unimplemented ? NULL : plugin_watcher_driver(d->plugins, d->name);
    if (!driver)
        return;
    const struct plugin_request q = {driver->socket,
                                     "/v1alpha1.DRAResourceHealth/NodeWatchResources",
                                     d->name,
                                     .each = on_response,
                                     .finished = on_end,
                                     .ctx = d};
    d->call = plugin_call(d->plugins, &q);
}

static void driver_health_free(void *value)
{
    struct driver_health *d = value;
    if (!d)
        return;
    plugin_call_cancel(d->call);
    map_done(&d->devices, mem_free);
    mem_free(d);
}

void dra_health_restart(struct plugins *pl, const char *driver)
{
    driver_health_free(map_remove(&pl->health, str_of(driver)));
    wake_pods(pl, driver);
    if (!plugin_watcher_driver(pl, driver))
        return;
    struct driver_health *d = mem_zalloc(sizeof *d);
    if (!d || map_set(&pl->health, str_of(driver), d, NULL) < 0) {
        log_err("out of memory watching the device health of %s; restart its pod on this node",
                driver);
        mem_free(d);
        return;
    }
    d->plugins = pl;
    STR_MUST_COPY(d->name, sizeof d->name, str_of(driver));
    watch(d);
}

void dra_health_sync(struct plugins *pl)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&pl->health, &it); map_iter_next(&pl->health, &it, NULL, &value);) {
        struct driver_health *d = value;
        if (dra_health_expire(&d->devices, loop_now_ms(pl->node->loop)))
            wake_pods(pl, d->name);
        watch(d);
    }
}

void dra_health_clear(struct plugins *pl)
{
    map_done(&pl->health, driver_health_free);
}
