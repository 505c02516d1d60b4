/* See named_ports.h. */
#include "kube/machine_api/named_ports.h"

#include <stdlib.h>

static int by_name(const void *a, const void *b)
{
    const struct named_port *x = a, *y = b;
    const int order = str_cmp(x->name, y->name);
    return order ? order : (int)x->protocol - (int)y->protocol;
}

/* Only counts while ports->at is NULL. */
static void collect(const struct json *pod, struct named_ports *ports)
{
    static const char *const lists[] = {"spec.containers", "spec.initContainers"};
    ports->count = 0;
    for (size_t init = 0; init < 2; init++)
        for (const struct json *c = json_first(json_path(pod, lists[init])); c; c = c->next) {
            if (init && !cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
                continue;
            for (const struct json *p = json_first(json_get(c, "ports")); p; p = p->next) {
                const struct str name = json_path_str(p, "name");
                if (name.n && ports->at)
                    ports->at[ports->count] = (struct named_port){
                        name, rules_protocol_of(json_path_cstr(p, "protocol")),
                        (uint16_t)json_path_i64(p, "containerPort", 0), (uint32_t)ports->count};
                ports->count += name.n > 0;
            }
        }
}

struct named_ports named_ports_of(struct arena *a, const struct json *pod)
{
    struct named_ports all = {0};
    size_t last = 0;
    collect(pod, &all);
    if (!all.count || !(all.at = arena_alloc(a, all.count * sizeof *all.at)))
        return (struct named_ports){0};
    collect(pod, &all);
    qsort(all.at, all.count, sizeof *all.at, by_name);
    for (size_t i = 1; i < all.count; i++)
        if (by_name(&all.at[last], &all.at[i]))
            all.at[++last] = all.at[i];
        else if (all.at[i].position < all.at[last].position)
            all.at[last] = all.at[i];
    return (struct named_ports){all.at, last + 1};
}

uint16_t named_ports_find(const struct named_ports *ports, struct str name, const char *protocol)
{
    const struct named_port key = {.name = name, .protocol = rules_protocol_of(protocol)};
    const struct named_port *found =
        ports->count ? bsearch(&key, ports->at, ports->count, sizeof key, by_name) : NULL;
    return found ? found->number : 0;
}
