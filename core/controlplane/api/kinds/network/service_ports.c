/* See service_ports.h. */
#include "controlplane/api/kinds/network/service_ports.h"

struct str service_ports_key(struct arena *a, const struct json *port, const char *member)
{
    const char *key = arena_printf(a, "%lld/%s", (long long)json_i64(json_get(port, member), 0),
                                   json_path_cstr(port, "protocol"));
    return str_of(key ? key : "");
}

void *service_ports_add(struct map *m, struct arena *a, struct str key, void *value)
{
    if (a->failed)
        return NULL;
    void *earlier = map_get(m, key);
    if (!earlier && map_set(m, key, value, NULL) < 0)
        a->failed = true;
    return earlier;
}
