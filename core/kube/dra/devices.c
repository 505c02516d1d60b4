/* See devices.h. */
#include "kube/dra/devices.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"

struct device_id device_of_result(const struct json *result)
{
    return (struct device_id){json_path_cstr(result, "driver"), json_path_cstr(result, "pool"),
                              json_path_cstr(result, "device")};
}

struct device_id device_of_slice(const struct json *slice_spec, const struct json *device)
{
    return (struct device_id){json_path_cstr(slice_spec, "driver"),
                              json_path_cstr(slice_spec, "pool.name"),
                              json_path_cstr(device, "name")};
}

bool device_id_equal(struct device_id a, struct device_id b)
{
    return cstr_eq(a.device, b.device) && cstr_eq(a.pool, b.pool) && cstr_eq(a.driver, b.driver);
}

const struct json *device_find(const struct json *list, const struct json *entry)
{
    const struct json *d = json_first(list);
    while (d && !(device_id_equal(device_of_result(d), device_of_result(entry)) &&
                  str_eq(json_path_str(d, "shareID"), json_path_str(entry, "shareID"))))
        d = d->next;
    return d;
}

static struct str short_name(const char *driver, struct str name)
{
    struct str rest = name, domain;
    return str_split(&rest, '/', &domain) && rest.p && str_is(domain, driver) ? rest : name;
}

const struct json *device_property(const struct json *map, const char *driver, struct str name)
{
    const struct json *m = json_first(map);
    name = short_name(driver, name);
    while (m && !str_eq(short_name(driver, m->key), name))
        m = m->next;
    return m;
}

/* For names that validation refuses, but that a stored object may have. */
static void hashed_key(const char *driver, const char *pool, const char *device,
                       char out[DEVICES_KEY])
{
    STR_MUST_FORMAT(out, DEVICES_KEY, "#%" PRIx64 "/%" PRIx64 "/%" PRIx64, str_hash(str_of(driver)),
                    str_hash(str_of(pool)), str_hash(str_of(device)));
}

const char *device_key(struct device_id id, char out[DEVICES_KEY])
{
    if (!str_format(out, DEVICES_KEY, "%s/%s/%s", id.driver, id.pool, id.device))
        hashed_key(id.driver, id.pool, id.device, out);
    return out;
}

const char *device_pool_key(struct device_id id, char out[DEVICES_KEY])
{
    if (!str_format(out, DEVICES_KEY, "%s/%s", id.driver, id.pool))
        hashed_key(id.driver, id.pool, "", out);
    return out;
}

bool device_rule_selects(const struct json *taint_rule, struct device_id id)
{
    const struct json *selector = json_path(taint_rule, "spec.deviceSelector");
    struct device_id s = device_of_result(selector);
    return !json_absent(selector) && (!s.driver[0] || cstr_eq(s.driver, id.driver)) &&
           (!s.pool[0] || cstr_eq(s.pool, id.pool)) &&
           (!s.device[0] || cstr_eq(s.device, id.device));
}

struct json_list_index devices_claim_statuses(const struct json *pod)
{
    return json_list_index_of(json_path(pod, "status.resourceClaimStatuses"), "name");
}

const char *devices_claim_name(struct json_list_index *statuses, const struct json *entry)
{
    if (json_path_str(entry, "resourceClaimName").n)
        return json_path_cstr(entry, "resourceClaimName");
    const struct json *s = json_list_index_get(statuses, json_path_str(entry, "name"));
    return s ? json_path_cstr(s, "resourceClaimName") : NULL;
}

bool devices_claim_provides(const struct json *pod, struct str resource)
{
    const struct json *m =
        json_first(json_path(pod, "status.extendedResourceClaimStatus.requestMappings"));
    while (m && !str_eq(json_path_str(m, "resourceName"), resource))
        m = m->next;
    return m != NULL;
}

const char *devices_status_name(struct arena *a, const struct json *use)
{
    const char *request = json_path_cstr(use, "request");
    return arena_printf(a, "claim:%s%s%s", json_path_cstr(use, "name"), request[0] ? "/" : "",
                        request);
}

const struct json *devices_first_result(const struct json *claim)
{
    return json_first(json_path(claim, "status.allocation.devices.results"));
}

bool devices_allocated(const struct json *claim)
{
    return !json_absent(json_path(claim, "status.allocation"));
}

bool devices_reserved_for(const struct json *claim, const char *uid)
{
    for (const struct json *r = json_first(json_path(claim, "status.reservedFor")); r; r = r->next)
        if (cstr_eq(json_path_cstr(r, "uid"), uid))
            return true;
    return false;
}

void devices_reserve(struct arena *a, struct json *claim, const char *pod, const char *uid)
{
    struct json *list = json_array_at(a, json_object_at(a, claim, "status"), "reservedFor");
    struct json *r = json_append(a, list, json_new(a, JSON_OBJECT));
    json_set_cstr(a, r, "resource", "pods");
    json_set_cstr(a, r, "name", pod);
    json_set_cstr(a, r, "uid", uid);
}

int devices_finalizer_at(const struct json *claim)
{
    int at = 0;
    for (const struct json *f = json_first(json_path(claim, "metadata.finalizers")); f;
         f = f->next, at++)
        if (cstr_eq(json_cstr(f), DEVICES_FINALIZER))
            return at;
    return -1;
}

void devices_index_pool(const struct json *slice, void (*emit)(void *, const char *), void *arg)
{
    char key[DEVICES_KEY];
    emit(arg, device_pool_key(device_of_slice(json_get(slice, "spec"), NULL), key));
}

static void emit_name(const struct json *pod, const char *name, void (*emit)(void *, const char *),
                      void *arg)
{
    char key[DEVICES_KEY];
    if (name && name[0] && /* no claim has a name that does not fit */
        str_format(key, sizeof key, "%s/%s", json_path_cstr(pod, "metadata.namespace"), name))
        emit(arg, key);
}

void devices_index_needs(const struct json *pod, void (*emit)(void *, const char *), void *arg)
{
    CLEANUP_JSON_LIST_INDEX struct json_list_index statuses = devices_claim_statuses(pod);
    for (const struct json *e = json_first(json_path(pod, "spec.resourceClaims")); e; e = e->next) {
        emit_name(pod, devices_claim_name(&statuses, e), emit, arg);
        emit_name(pod, json_path_cstr(e, "resourceClaimTemplateName"), emit, arg);
    }
    emit_name(pod, json_path_cstr(pod, "status.extendedResourceClaimStatus.resourceClaimName"),
              emit, arg);
}
