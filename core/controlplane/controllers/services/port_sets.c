/* See port_sets.h. */
#include "controlplane/controllers/services/port_sets.h"

#include "controlplane/controllers/ctl_int.h"
#include "kube/machine_api/named_ports.h"
#include "lib/base/limits.h"
#include "lib/base/mem.h"

static int64_t target_port(const struct json *port, const struct named_ports *pod)
{
    const struct json *target = json_get(port, "targetPort");
    if (json_is(target, JSON_STRING))
        return named_ports_find(pod, json_str(target), json_path_cstr(port, "protocol"));
    return json_i64(target, 0) ? json_i64(target, 0) : json_path_i64(port, "port", 0);
}

static struct json *resolve(struct arena *a, const struct json *service,
                            const struct named_ports *pod)
{
    struct json *out = json_new(a, JSON_ARRAY);
    for (struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next) {
        int64_t number = target_port(p, pod);
        if (number == 0)
            continue;
        struct json *port = json_append(a, out, json_new(a, JSON_OBJECT));
        json_set_cstr(a, port, "name", json_path_cstr(p, "name"));
        json_set_i64(a, port, "port", number);
        json_set_cstr(a, port, "protocol", json_path_cstr(p, "protocol"));
        if (json_get(p, "appProtocol"))
            json_set_str(a, port, "appProtocol", json_path_str(p, "appProtocol"));
    }
    return out;
}

static struct str target_key(struct arena *a, enum rules_protocol protocol, struct str name)
{
    return str_of(arena_printf(a, "%d/" STR_FMT, protocol, STR_ARG(name)));
}

static void read_targets(struct port_sets *all, struct arena *a, const struct json *service)
{
    for (const struct json *p = json_first(json_path(service, "spec.ports")); p; p = p->next) {
        const enum rules_protocol protocol = rules_protocol_of(json_path_cstr(p, "protocol"));
        const struct str name = json_path_str(p, "targetPort");
        if (name.n && map_set(&all->targets, target_key(a, protocol, name), NULL, NULL) < 0)
            a->failed = true;
    }
    all->targets_known = !a->failed;
}

static void set_free(void *value)
{
    struct port_set *set = value;
    mem_free(set->text);
    mem_free(set);
}

static struct port_set *set_new(struct port_sets *all, struct str key, const struct json *ports)
{
    struct port_set *set = mem_zalloc(sizeof *set + key.n + 1);
    if (!set)
        return NULL;
    *set = (struct port_set){ctl_text(ports), json_count(ports), 1, all};
    memcpy(set->key, key.p, key.n);
    if (set->text && map_set(&all->by_key, key, set, NULL) == 0)
        return set;
    set_free(set);
    return NULL;
}

struct port_set *port_set_get(struct port_sets *all, struct arena *a, const struct json *service,
                              const struct json *pod)
{
    struct buf key CLEANUP_BUF = {.max_bytes = LIMIT_REQUEST_ARENA};
    if (!all->targets_known)
        read_targets(all, a, service);
    const struct named_ports named = named_ports_of(a, all->targets.count ? pod : NULL);
    for (size_t i = 0; i < named.count; i++) {
        const struct str target = target_key(a, named.at[i].protocol, named.at[i].name);
        if (map_has(&all->targets, target))
            buf_printf(&key, STR_FMT "=%u ", STR_ARG(target), named.at[i].number);
    }
    if (key.failed || a->failed)
        return NULL;
    struct port_set *set = map_get(&all->by_key, buf_str(&key));
    if (set) {
        set->refs++;
        return set;
    }
    const struct json *ports = resolve(a, service, &named);
    return a->failed ? NULL : set_new(all, buf_str(&key), ports);
}

void port_set_unref(struct port_set *set)
{
    if (!set || --set->refs)
        return;
    map_remove(&set->owner->by_key, str_of(set->key));
    set_free(set);
}

void port_sets_done(struct port_sets *all)
{
    map_done(&all->targets, NULL);
    map_done(&all->by_key, set_free);
}
