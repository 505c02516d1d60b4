/* See host_ports.h. */
#include "kube/machine_api/host_ports.h"

#include <stdlib.h>

static int by_port(const void *a, const void *b)
{
    const struct host_port *x = a, *y = b;
    return x->port != y->port ? x->port - y->port : strcmp(x->protocol, y->protocol);
}

static int by_address(const void *a, const void *b)
{
    const struct host_port *x = a, *y = b;
    const int order = by_port(a, b);
    return order ? order : strcmp(x->ip, y->ip);
}

static struct host_port port_of(const struct json *entry, int64_t number)
{
    const char *protocol = json_path_cstr(entry, "protocol"), *ip = json_path_cstr(entry, "hostIP");
    const bool any = cstr_eq(ip, "0.0.0.0") || cstr_eq(ip, "::");
    return (struct host_port){protocol[0] ? protocol : "TCP", any ? "" : ip, (uint16_t)number};
}

/* Only counts while ports->at is NULL. */
static void collect(const struct json *spec, struct host_ports *ports)
{
    static const char *const lists[] = {"containers", "initContainers"};
    const bool host_network = json_path_bool(spec, "hostNetwork", false);
    ports->count = 0;
    for (size_t init = 0; init < 2; init++)
        for (const struct json *c = json_first(json_get(spec, lists[init])); c; c = c->next) {
            if (init && !cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
                continue;
            for (const struct json *p = json_first(json_get(c, "ports")); p; p = p->next) {
                int64_t number = json_path_i64(p, "hostPort", 0);
                if (number == 0 && host_network)
                    number = json_path_i64(p, "containerPort", 0);
                if (number <= 0 || number > UINT16_MAX)
                    continue;
                if (ports->at)
                    ports->at[ports->count] = port_of(p, number);
                ports->count++;
            }
        }
}

void host_ports_read(struct arena *a, const struct json *spec, struct host_ports *ret_ports)
{
    struct host_ports ports = {0};
    collect(spec, &ports);
    ports.at = ports.count ? arena_alloc(a, ports.count * sizeof *ports.at) : NULL;
    if (ports.at) {
        collect(spec, &ports);
        qsort(ports.at, ports.count, sizeof *ports.at, by_address);
    }
    *ret_ports = ports.at ? ports : (struct host_ports){0};
}

static bool has(const struct host_ports *ports, const struct host_port *p,
                int (*compare)(const void *, const void *))
{
    return bsearch(p, ports->at, ports->count, sizeof *p, compare) != NULL;
}

bool host_ports_conflict(const struct host_ports *a, const struct host_ports *b)
{
    if (a->count > b->count)
        return host_ports_conflict(b, a);
    for (size_t i = 0; i < a->count; i++) {
        const struct host_port *p = &a->at[i], any = {p->protocol, "", p->port};
        if (has(b, p, by_port) && (!p->ip[0] || has(b, p, by_address) || has(b, &any, by_address)))
            return true;
    }
    return false;
}
