/* The PodResourcesLister (v1) gRPC service, which tells exporters and Multus each pod's devices. */
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/plugins/plugins_int.h"
#include "node/kubelet/pod.h"
#include "node/kubelet/pods.h"
#include "node/kubelet/resources/topology_manager.h"

/* ContainerDevices: one for each device, since each has its own topology. */
static void put_device(struct buf *out, uint32_t number, struct str resource, struct str id,
                       const struct device *d)
{
    size_t from = buf_len(out);
    protowire_put_bytes(out, 1, resource);
    protowire_put_bytes_always(out, 2, id);
    if (d)
        protowire_put_bytes(out, 3, d->topology);
    proto_wrap(out, number, from);
}

/* cpu_ids in that field, and ContainerMemory in the next. */
static void put_room(struct buf *out, uint32_t number, const struct machine_room *room)
{
    size_t from = buf_len(out);
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++)
        if (cpu_set_has(&room->cpus, cpu))
            protowire_put_varint(out, cpu);
    if (buf_len(out) > from)
        proto_wrap(out, number, from);
    for (size_t kind = 0; kind < MEMORY_KINDS; kind++)
        for (unsigned node = 0; node < MACHINE_NODES; node++) {
            if (room->bytes[kind][node] <= 0)
                continue;
            from = buf_len(out);
            protowire_put_u64(out, 1, node);
            proto_wrap(out, 1, from); /* NUMANode */
            proto_wrap(out, 3, from); /* TopologyInfo */
            proto_put_text(out, 1, memory_kinds[kind].resource);
            protowire_put_i64(out, 2, room->bytes[kind][node]);
            proto_wrap(out, number + 1, from);
        }
}

static void put_claim(struct buf *out, const struct json *container, const struct json *claim)
{
    size_t from = buf_len(out);
    for (const struct json *d = json_first(json_get(claim, "devices")); d; d = d->next) {
        size_t device = buf_len(out);
        if (!dra_wanted(container, claim, d))
            continue;
        for (const struct json *name = json_first(json_get(d, "cdi")); name; name = name->next) {
            size_t cdi = buf_len(out);
            protowire_put_bytes(out, 1, json_str(name));
            proto_wrap(out, 1, cdi);
        }
        proto_put_text(out, 2, json_path_cstr(claim, "driver"));
        proto_put_text(out, 3, json_path_cstr(d, "pool"));
        proto_put_text(out, 4, json_path_cstr(d, "device"));
        proto_put_text(out, 5, json_path_cstr(d, "share"));
        proto_wrap(out, 4, device);
    }
    if (buf_len(out) == from)
        return;
    proto_put_text(out, 2, json_path_cstr(claim, "name"));
    proto_put_text(out, 3, json_path_cstr(claim, "namespace"));
    proto_wrap(out, 5, from);
}

static void put_container(struct buf *out, const struct container *c, const struct json *spec)
{
    const struct plugins *pl = c->pod->node->plugins;
    size_t from = buf_len(out);
    proto_put_text(out, 1, c->name);
    const struct assignment *assignment = topology_assignment(c);
    if (assignment)
        put_room(out, 3, &assignment->taken);
    for (const struct json *record = json_first(checkpoint_of(pl, "devices", c->pod->uid)); record;
         record = record->next) {
        struct str resource = json_path_str(record, "resource");
        if (!cstr_eq(json_path_cstr(record, "container"), c->name))
            continue;
        for (const struct json *id = json_first(json_get(record, "ids")); id; id = id->next)
            put_device(out, 2, resource, json_str(id),
                       resource_device(map_get(&pl->resources, resource), json_str(id)));
    }
    for (const struct json *claim = json_first(checkpoint_of(pl, "claims", c->pod->uid)); claim;
         claim = claim->next)
        put_claim(out, container_spec(spec, c), claim);
    proto_wrap(out, 3, from);
}

void pod_resources_put(struct buf *out, const struct pod *p)
{
    struct arena a CLEANUP_ARENA = {0};
    size_t from = buf_len(out);
    arena_init(&a, LIMIT_RECONCILE_ARENA);
    const struct json *tree =
        checkpoint_of(p->node->plugins, "claims", p->uid) ? pod_tree(p, &a) : NULL;
    proto_put_text(out, 1, p->name);
    proto_put_text(out, 2, p->namespace);
    for (size_t i = 0; i < p->main_end; i++)
        if (p->containers[i]->kind != CONTAINER_INIT)
            put_container(out, p->containers[i], json_get(tree, "spec"));
    proto_wrap(out, 1, from);
    out->failed |= a.failed;
}

static void on_list(void *ctx, struct grpc_call *call, struct str request)
{
    const struct plugins *pl = ctx;
    struct buf out CLEANUP_BUF = {0};
    struct map_iter it;
    void *value;
    (void)request;
    grpc_message_init(&out);
    for (map_iter_init(&pl->node->pods, &it); map_iter_next(&pl->node->pods, &it, NULL, &value);) {
        const struct pod *p = value;
        if (p->state < POD_ENDED)
            pod_resources_put(&out, p);
    }
    grpc_answer(call, &out);
}

static void on_get(void *ctx, struct grpc_call *call, struct str request)
{
    const struct plugins *pl = ctx;
    struct buf out CLEANUP_BUF = {0};
    char name[PLUGIN_NAME_BYTES], namespace[PLUGIN_NAME_BYTES];
    struct err err;
    bool fits = str_copy(name, sizeof name, proto_bytes(request, 1));
    fits &= str_copy(namespace, sizeof namespace, proto_bytes(request, 2));
    const struct pod *p = fits ? pods_find(pl->node, namespace, name) : NULL;
    if (!p || p->state >= POD_ENDED) {
        err_set(&err, E_NOT_FOUND, "pod %s in namespace %s not found", name, namespace);
        grpc_finish(call, GRPC_UNKNOWN, err.text);
        return;
    }
    grpc_message_init(&out);
    pod_resources_put(&out, p);
    grpc_answer(call, &out);
}

static void on_allocatable(void *ctx, struct grpc_call *call, struct str request)
{
    const struct plugins *pl = ctx;
    struct buf out CLEANUP_BUF = {0};
    struct map_iter it;
    void *value;
    (void)request;
    grpc_message_init(&out);
    for (map_iter_init(&pl->resources, &it); map_iter_next(&pl->resources, &it, NULL, &value);) {
        const struct resource *r = value;
        for (size_t i = 0; r->listed && i < r->device_count; i++)
            if (r->devices[i].healthy)
                put_device(&out, 1, str_of(r->name), r->devices[i].id, &r->devices[i]);
    }
    const struct machine_room room = topology_allocatable(pl->node);
    put_room(&out, 2, &room);
    grpc_answer(call, &out);
}

const struct grpc_method pod_resources_methods[] = {
    {.path = "/v1.PodResourcesLister/List", .message = on_list},
    {.path = "/v1.PodResourcesLister/Get", .message = on_get},
    {.path = "/v1.PodResourcesLister/GetAllocatableResources", .message = on_allocatable},
    {0},
};
