/*
 * Device plugins and the extended resources of the node.
 *
 *   Register -> GetDevicePluginOptions -> ListAndWatch ... ends: nothing is allocatable
 *                                                          five minutes later: no capacity
 */
#include <stdlib.h>

#include "kube/dra/devices.h"
#include "kube/quota/quota.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"
#include "lib/codec/utf8.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/qos.h"
#include "node/kubelet/status/register.h"

enum { GRACE_MS = 5 * 60 * 1000, OPTIONS_S = 10, LIST_BYTES = 32 * 1024 * 1024 };

struct resource *resource_add(struct plugins *pl, struct str name)
{
    struct resource *r = map_get(&pl->resources, name);
    if (r || pl->resources.count >= PLUGINS_MAX)
        return r;
    r = mem_zalloc(sizeof *r);
    if (!r || !str_copy(r->name, sizeof r->name, name) ||
        map_set(&pl->resources, name, r, NULL) < 0) {
        mem_free(r);
        return NULL;
    }
    return r;
}

void resource_free(void *resource)
{
    struct resource *r = resource;
    arena_done(&r->memory);
    mem_free(r);
}

static int by_id(const void *a, const void *b)
{
    const struct device *x = a, *y = b;
    return str_cmp(x->id, y->id);
}

const struct device *resource_device(const struct resource *r, struct str id)
{
    const struct device key = {.id = id};
    return r && r->device_count ? bsearch(&key, r->devices, r->device_count, sizeof key, by_id)
                                : NULL;
}

int resource_take_list(struct resource *r, struct str list)
{
    size_t count = 0;
    struct str one;
    arena_done(&r->memory);
    arena_init(&r->memory, LIST_BYTES);
    r->device_count = 0;
    for (struct str rest = list; proto_next(&rest, 1, &one); count++)
        if (count == PLUGIN_DEVICES || !utf8_valid(proto_bytes(one, 1)))
            return count == PLUGIN_DEVICES ? -E_LIMIT : -E_SYNTAX;
    list = arena_str(&r->memory, list);
    r->devices = arena_alloc(&r->memory, (count + 1) * sizeof *r->devices);
    if (r->memory.failed)
        return -E_NOMEM;
    for (size_t i = 0; proto_next(&list, 1, &one); i++)
        r->devices[i] = (struct device){proto_bytes(one, 1), proto_bytes(one, 3),
                                        str_is(proto_bytes(one, 2), "Healthy")};
    qsort(r->devices, count, sizeof *r->devices, by_id);
    for (size_t i = 0; i < count; i++)
        if (i == 0 || by_id(&r->devices[i], &r->devices[r->device_count - 1]) != 0)
            r->devices[r->device_count++] = r->devices[i];
    return 0;
}

/* ---- a plugin ---- */

static void lost(struct plugins *pl, const char *name, const char *failure, struct str reply)
{
    struct resource *r = map_get(&pl->resources, str_of(name));
    (void)reply;
    log_warn("the device plugin for %s is gone: %s", name,
             failure ? failure : "ListAndWatch ended");
    r->call = NULL;
    r->listed = false;
    plugins_wake_holders(pl, "devices", "resource", name);
    r->lost_ms = loop_now_ms(pl->node->loop);
    registration_refresh(pl->node->registration);
}

static void listed(struct plugins *pl, const char *name, struct str list)
{
    struct resource *r = map_get(&pl->resources, str_of(name));
    int rc = resource_take_list(r, list);
    if (rc < 0)
        log_warn("the devices of %s are ignored: %s (at most %d, with ids in UTF-8)", name,
                 err_text(rc), PLUGIN_DEVICES);
    r->listed = true;
    plugins_wake_holders(pl, "devices", "resource", name);
    registration_refresh(pl->node->registration);
    plugins_wake(pl);
}

static void got_options(struct plugins *pl, const char *name, const char *failure, struct str reply)
{
    struct resource *r = map_get(&pl->resources, str_of(name));
    const struct plugin_request q = {r->socket, "/v1beta1.DevicePlugin/ListAndWatch", name,
                                     .each = listed, .done = lost};
    r->pre_start = proto_u64(reply, 1);
    r->prefers = proto_u64(reply, 2);
    if (failure || !(r->call = plugin_call(pl, &q)))
        lost(pl, name, failure ? failure : "out of memory", reply);
}

int device_plugin_add(struct plugins *pl, struct str version, struct str name, struct str socket,
                      struct err *err)
{
    if (!str_is(version, "v1beta1"))
        return err_set(err, E_INVALID,
                       "requested API version \"" STR_FMT
                       "\" is not supported by kubelet. Supported version is \"v1beta1\"",
                       STR_ARG(version));
    if (!quota_name_extended(name))
        return err_set(err, E_INVALID, "the ResourceName \"" STR_FMT "\" is invalid",
                       STR_ARG(name));
    if (socket.n >= PLUGIN_PATH_BYTES || str_ends(socket, STR("/")) ||
        str_find(socket, STR("../")) >= 0)
        return err_set(err, E_INVALID,
                       "the endpoint must name a socket in " RUNTIME_KUBELET_DIR "/device-plugins");
    struct resource *r = resource_add(pl, name);
    if (!r)
        return err_set(err, E_LIMIT, "a node has at most %d device plugin resources", PLUGINS_MAX);
    struct json *known = json_array_at(&pl->memory, pl->checkpoint, "resources");
    if (!plugins_list_has(known, name)) {
        json_append(&pl->memory, known, json_new_str(&pl->memory, name));
        checkpoint_save(pl);
    }
    STR_MUST_COPY(r->socket, sizeof r->socket, socket);
    const struct plugin_request q = {r->socket, "/v1beta1.DevicePlugin/GetDevicePluginOptions",
                                     r->name, .timeout_s = OPTIONS_S, .done = got_options};
    log_info("a device plugin registers for %s", r->name);
    plugin_call_cancel(r->call);
    r->call = plugin_call(pl, &q);
    return r->call ? 0 : err_set(err, E_NOMEM, "out of memory");
}

static void on_register(void *ctx, struct grpc_call *call, struct str request)
{
    struct buf empty CLEANUP_BUF = {0};
    struct err err = {0};
    grpc_message_init(&empty);
    char socket[PLUGIN_PATH_BYTES + 1];
    if (!str_format(socket, sizeof socket, RUNTIME_KUBELET_DIR "/device-plugins/" STR_FMT,
                    STR_ARG(proto_bytes(request, 2)))) {
        grpc_finish(call, GRPC_INVALID_ARGUMENT, "the endpoint is too long");
        return;
    }
    if (device_plugin_add(ctx, proto_bytes(request, 1), proto_bytes(request, 3), str_of(socket),
                          &err) < 0)
        grpc_finish(call, GRPC_UNKNOWN, err.text);
    else
        grpc_answer(call, &empty);
}

const struct grpc_method device_plugin_methods[] = {
    {.path = "/v1beta1.Registration/Register", .message = on_register}, {0}};

void device_plugins_sync(struct plugins *pl)
{
    struct map_iter it;
    void *value;
    for (map_iter_init(&pl->resources, &it); map_iter_next(&pl->resources, &it, NULL, &value);) {
        struct resource *r = value;
        if (!r->listed && r->device_count && loop_now_ms(pl->node->loop) - r->lost_ms > GRACE_MS) {
            r->device_count = 0;
            registration_refresh(pl->node->registration);
        }
    }
}

/* ---- the node's resources ---- */

void plugins_capacity(struct plugins *pl, struct arena *a, const struct json *current,
                      struct json *status)
{
    struct json *capacity = json_object_at(a, status, "capacity"),
                *allocatable = json_object_at(a, status, "allocatable");
    const struct json *written = json_path(current, "status.capacity");
    struct map_iter it;
    void *value;
    for (const struct json *j = json_first(json_path(current, "status.allocatable")); j;
         j = j->next)
        if (quota_name_extended(j->key) && !json_get_str(written, j->key))
            json_set_key(a, allocatable, j->key, json_new(a, JSON_NULL));
    for (const struct json *j = json_first(written); j; j = j->next)
        if (quota_name_extended(j->key))
            json_set_key(a, allocatable, j->key, json_clone(a, j));
    for (map_iter_init(&pl->resources, &it); map_iter_next(&pl->resources, &it, NULL, &value);) {
        const struct resource *r = value;
        size_t healthy = 0;
        for (size_t i = 0; r->listed && i < r->device_count; i++)
            healthy += r->devices[i].healthy;
        json_set_cstr(a, capacity, r->name, arena_printf(a, "%zu", r->device_count));
        json_set_cstr(a, allocatable, r->name, arena_printf(a, "%zu", healthy));
    }
}

static int64_t requested_by_running(const struct node *n, struct str resource)
{
    int64_t sum = 0;
    struct map_iter it;
    void *value;
    for (map_iter_init(&n->pods, &it); map_iter_next(&n->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        struct arena a CLEANUP_ARENA = {0};
        arena_init(&a, LIMIT_RECONCILE_ARENA);
        if (p->object && !p->api_gone && p->state > POD_ADMITTING && p->state < POD_ENDED &&
            str_find(p->object->json, resource) >= 0)
            sum += qos_pod_request(json_get(pod_tree(p, &a), "spec"), resource.p, false);
    }
    return sum;
}

static bool requests_for_extended(const struct step *s)
{
    for (size_t i = 0; i < s->pod->main_end; i++)
        for (const struct json *j = json_first(
                 json_path(step_container(s, s->pod->containers[i]), "resources.limits"));
             j; j = j->next)
            if (quota_name_extended(j->key))
                return true;
    return false;
}

/* As upstream, a resource that the node does not list is the cluster's, and no business of ours. */
int plugins_admit(struct step *s, const char **ret_reason, struct err *err)
{
    const struct node *n = s->pod->node;
    const struct object *self = cache_get(n->self, "", n->o.node_name);
    if (!self || !requests_for_extended(s))
        return 0;
    for (const struct json *j = json_first(json_path(object_json(self, s->a), "status.capacity"));
         j; j = j->next) {
        if (!quota_name_extended(j->key) || map_has(&n->plugins->resources, j->key) ||
            devices_claim_provides(s->tree, j->key))
            continue;
        const long long wanted = qos_pod_request(s->spec, j->key.p, false),
                        capacity = quantity_text_value(json_str(j));
        const long long used = wanted > 0 ? requested_by_running(n, j->key) : 0;
        if (wanted <= 0 || wanted <= capacity - used)
            continue;
        const char *reason = arena_printf(s->a, "OutOf%s", j->key.p);
        *ret_reason = reason ? reason : "UnexpectedAdmissionError";
        return err_set(err, E_FORBIDDEN,
                       "Pod was rejected: Node didn't have enough resource: %s, requested: %lld, "
                       "used: %lld, capacity: %lld",
                       j->key.p, wanted, used, capacity);
    }
    return 0;
}
