/* See device.h. */
#include "kube/cel/device.h"

#include "kube/cel/cel_int.h"

static const struct cel_type by_name = {.kind = CEL_T_MAP, .key = &cel_string, .element = &cel_dyn};
static const struct cel_type by_domain = {
    .kind = CEL_T_MAP, .key = &cel_string, .element = &by_name};
static const struct cel_field device_fields[] = {
    {{"driver", 6}, &cel_string},
    {{"attributes", 10}, &by_domain},
    {{"capacity", 8}, &by_domain},
    {{"allowMultipleAllocations", 24}, &cel_bool},
};
static const struct cel_type device_type = {.kind = CEL_T_OBJECT,
                                            .name = "kubernetes.DRADevice",
                                            .fields = device_fields,
                                            .field_count =
                                                sizeof device_fields / sizeof device_fields[0]};
static const struct cel_variable variable = {"device", &device_type};
const struct cel_env cel_device_env = {.variables = &variable, .variable_count = 1};

static int put(struct cel_call *call, struct cel_map *m, struct str name, struct cel_value value)
{
    struct cel_value key = cel_of_str(name);
    return m ? cel_map_put(call->run->arena, m, &key, &value, NULL) : -E_NOMEM;
}

/* An attribute has one member, which is named for its type; a capacity has a value. */
static int value_of(struct cel_call *call, const struct json *j, struct cel_value *ret)
{
    if (json_get(j, "value"))
        return cel_quantity_of(call, json_path_str(j, "value"), ret);
    if (json_get(j, "version"))
        return cel_semver_of(call, json_path_str(j, "version"), ret);
    return cel_from_json(call->run, json_first(j), NULL, ret, call->err);
}

static struct cel_map *domain_in(struct cel_call *call, struct cel_map *domains, struct str name)
{
    for (uint32_t i = 0; i < domains->count; i++)
        if (str_eq(domains->entries[i].key.string, name))
            return (struct cel_map *)domains->entries[i].value.map;
    struct cel_map *m = cel_map_new(call->run->arena);
    return m && put(call, domains, name, cel_map_value(m)) == 0 ? m : NULL;
}

static int put_by_domain(struct cel_call *call, struct cel_map *to, struct str driver,
                         const struct json *device, const char *part)
{
    struct cel_map *domains = cel_map_new(call->run->arena);
    if (!domains)
        return -E_NOMEM;
    domains->otherwise = cel_map_new(call->run->arena);
    int rc = domains->otherwise ? 0 : -E_NOMEM;
    for (const struct json *m = json_first(json_get(device, part)); m && rc == 0; m = m->next) {
        struct str name = m->key, domain = driver;
        struct cel_value value;
        if (str_find_byte(name, '/') >= 0)
            str_split(&name, '/', &domain);
        rc = value_of(call, m, &value);
        if (rc == 0)
            rc = put(call, domain_in(call, domains, domain), name, value);
    }
    return rc < 0 ? rc : put(call, to, str_of(part), cel_map_value(domains));
}

int cel_device_value(struct cel_run *run, struct str driver, const struct json *device,
                     struct cel_value *ret, struct err *err)
{
    struct cel_call call = {.run = run, .err = err};
    struct cel_map *m = cel_map_new(run->arena);
    struct str many = STR("allowMultipleAllocations");
    int rc = put(&call, m, STR("driver"), cel_of_str(driver));
    if (rc == 0)
        rc = put(&call, m, many, cel_of_bool(json_bool(json_get_str(device, many), false)));
    if (rc == 0)
        rc = put_by_domain(&call, m, driver, device, "attributes");
    if (rc == 0)
        rc = put_by_domain(&call, m, driver, device, "capacity");
    if (rc == 0)
        *ret = cel_map_value(m);
    return rc;
}
