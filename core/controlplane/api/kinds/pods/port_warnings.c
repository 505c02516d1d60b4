/* See port_warnings.h. The ports are sorted, so that only pairs which get a warning are visited. */
#include "controlplane/api/kinds/pods/port_warnings.h"

#include <stdlib.h>

static const char *const lists[] = {"initContainers", "containers", "ephemeralContainers"};
enum { LISTS = sizeof lists / sizeof lists[0] };

struct port {
    uint32_t position; /* among all of the pod's */
    uint32_t list, container, index;
    int64_t number, host_number;
    struct str name, protocol, host_ip;
};

struct ports {
    struct write *w;
    const struct field *spec;
    struct port *at;
    uint32_t count;
    uint32_t warnings; /* beyond WARNINGS_MOST, the response says that more were omitted */
};

static const char *path_of(const struct ports *all, const struct port *p)
{
    const struct field *container = FIELD_AT(FIELD(all->spec, lists[p->list]), p->container);
    return field_text(all->w->a, FIELD_AT(FIELD(container, "ports"), p->index));
}

static void read_list(struct ports *all, const struct json *spec, uint32_t list)
{
    uint32_t container = 0;
    for (const struct json *c = json_first(json_get(spec, lists[list])); c;
         c = c->next, container++) {
        uint32_t index = 0;
        for (const struct json *p = json_first(json_get(c, "ports")); p; p = p->next, all->count++)
            all->at[all->count] = (struct port){.position = all->count,
                                                .list = list,
                                                .container = container,
                                                .index = index++,
                                                .number = json_path_i64(p, "containerPort", 0),
                                                .host_number = json_path_i64(p, "hostPort", 0),
                                                .name = json_path_str(p, "name"),
                                                .protocol = json_path_str(p, "protocol"),
                                                .host_ip = json_path_str(p, "hostIP")};
    }
}

static int compare_numbers(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

static int by_name(const void *x, const void *y)
{
    const struct port *a = x, *b = y;
    const int order = str_cmp(a->name, b->name);
    return order ? order : compare_numbers(a->position, b->position);
}

/* An absent host port or address comes first among its peers. */
static int by_number(const void *x, const void *y)
{
    const struct port *a = x, *b = y;
    int order = compare_numbers(a->number, b->number);
    order = order ? order : str_cmp(a->protocol, b->protocol);
    order = order ? order : compare_numbers(a->host_number != 0, b->host_number != 0);
    order = order ? order : compare_numbers(a->host_number, b->host_number);
    order = order ? order : str_cmp(a->host_ip, b->host_ip);
    return order ? order : compare_numbers(a->position, b->position);
}

static void warn_of_unused_addresses(struct ports *all)
{
    for (const struct port *p = all->at; p < all->at + all->count; p++)
        if (p->host_ip.n && !p->host_number && all->warnings++ < WARNINGS_MOST)
            request_warn(all->w->r,
                         "%s: hostIP set without hostPort: {Name:%s HostPort:0 ContainerPort:%lld "
                         "Protocol:%s HostIP:%s}",
                         path_of(all, p), p->name.p, (long long)p->number, p->protocol.p,
                         p->host_ip.p);
}

static void warn_of_names(struct ports *all)
{
    const struct port *first = all->at;
    qsort(all->at, all->count, sizeof *all->at, by_name);
    for (const struct port *p = first + 1; p < all->at + all->count; p++) {
        if (!str_eq(p->name, first->name))
            first = p;
        else if (p->name.n && all->warnings++ < WARNINGS_MOST)
            request_warn(all->w->r,
                         "%s: duplicate port name \"%s\" with %s, services and probes that select "
                         "ports by name will use %s",
                         path_of(all, p), p->name.p, path_of(all, first), path_of(all, first));
    }
}

static void warn_of_pair(struct ports *all, const struct port *a, const struct port *b,
                         const char *how)
{
    const bool ordered = a->position < b->position;
    all->warnings++;
    request_warn(all->w->r, "%s: %s port definition with %s", path_of(all, ordered ? b : a), how,
                 path_of(all, ordered ? a : b));
}

static void warn_of_numbers(struct ports *all)
{
    /* Where the runs of equal container port, also host port, and also address begin. */
    const struct port *number = all->at, *host = all->at, *address = all->at;
    qsort(all->at, all->count, sizeof *all->at, by_number);
    for (const struct port *p = all->at; p < all->at + all->count && all->warnings < WARNINGS_MOST;
         p++) {
        if (p->number != number->number || !str_eq(p->protocol, number->protocol))
            number = host = address = p;
        else if (p->host_number != host->host_number)
            host = address = p;
        else if (!str_eq(p->host_ip, address->host_ip))
            address = p;
        for (const struct port *o = number; o < address && !o->host_number; o++)
            warn_of_pair(all, o, p, "overlapping");
        for (const struct port *o = host; p->host_number && o < address && !o->host_ip.n; o++)
            warn_of_pair(all, o, p, "dangerously ambiguous");
        for (const struct port *o = address; o < p; o++)
            warn_of_pair(all, o, p, "duplicate");
    }
}

void ports_warn(struct write *w, const struct field *f, const struct json *spec)
{
    struct ports all = {.w = w, .spec = f};
    size_t count = 0;
    for (size_t i = 0; i < LISTS; i++)
        for (const struct json *c = json_first(json_get(spec, lists[i])); c; c = c->next)
            count += json_count(json_get(c, "ports"));
    if (!count || !(all.at = arena_alloc(w->a, count * sizeof *all.at)))
        return;
    for (uint32_t i = 0; i < LISTS; i++)
        read_list(&all, spec, i);
    warn_of_unused_addresses(&all);
    warn_of_names(&all);
    warn_of_numbers(&all);
}
