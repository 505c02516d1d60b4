/* See numa.h. */
#include "node/kubelet/resources/numa.h"

bool numa_request_is_empty(const struct numa_request *d)
{
    bool empty = d->cpus <= 0;
    for (size_t k = 0; k < MEMORY_KINDS; k++)
        empty &= d->bytes[k] <= 0;
    return empty;
}

static void room_change(struct machine_room *room, const struct machine_room *part, int sign)
{
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++)
        if (cpu_set_has(&part->cpus, cpu))
            cpu_set_put(&room->cpus, cpu, sign > 0);
    for (size_t k = 0; k < MEMORY_KINDS; k++)
        for (size_t node = 0; node < MACHINE_NODES; node++)
            room->bytes[k][node] += sign * part->bytes[k][node];
}

void room_add(struct machine_room *to, const struct machine_room *part)
{
    room_change(to, part, 1);
}

void room_remove(struct machine_room *from, const struct machine_room *part)
{
    room_change(from, part, -1);
}

struct cores {
    uint8_t threads[MACHINE_CPUS];
};

static struct cores cores_of(const struct machine_layout *l, const struct cpu_set *cpus)
{
    struct cores c = {0};
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++)
        c.threads[l->core[cpu]] += cpu_set_has(cpus, cpu);
    return c;
}

unsigned numa_threads_of_core(const struct machine_layout *l)
{
    const struct cores all = cores_of(l, &l->all.cpus);
    unsigned max = 1;
    for (unsigned core = 0; core < MACHINE_CPUS; core++)
        max = all.threads[core] > max ? all.threads[core] : max;
    return max;
}

void room_keep_whole_cores(const struct machine_layout *l, struct machine_room *room)
{
    const struct cores all = cores_of(l, &l->all.cpus), there = cores_of(l, &room->cpus);
    for (unsigned cpu = 0; cpu < MACHINE_CPUS; cpu++)
        if (there.threads[l->core[cpu]] < all.threads[l->core[cpu]])
            cpu_set_put(&room->cpus, cpu, false);
}

unsigned numa_next(const struct machine_layout *l, unsigned nodes)
{
    for (int width = __builtin_popcount(nodes); width <= MACHINE_NODES; width++, nodes = 0)
        while (++nodes <= l->nodes)
            if (!(nodes & ~l->nodes) && __builtin_popcount(nodes) == width)
                return nodes;
    return 0;
}

static void take_core(const struct machine_layout *l, unsigned core, struct cpu_set *from,
                      int64_t *wanted, struct cpu_set *to)
{
    for (unsigned cpu = core; cpu < MACHINE_CPUS && *wanted; cpu++)
        if (l->core[cpu] == core && cpu_set_has(from, cpu)) {
            cpu_set_put(from, cpu, false);
            cpu_set_put(to, cpu, true);
            --*wanted;
        }
}

static void take_cpus(const struct machine_layout *l, struct cpu_set *from, unsigned nodes,
                      int64_t *wanted, struct cpu_set *to)
{
    enum { WHOLE, BROKEN, ANY, PASSES };
    const struct cores all = cores_of(l, &l->all.cpus), there = cores_of(l, from);
    for (int pass = 0; pass < PASSES; pass++)
        for (unsigned core = 0; core < MACHINE_CPUS && *wanted; core++) {
            bool whole = there.threads[core] == all.threads[core];
            const bool suits[PASSES] = {
                [WHOLE] = whole && all.threads[core] <= *wanted, [BROKEN] = !whole, [ANY] = true};
            if (there.threads[core] && (nodes >> l->node[core] & 1) && suits[pass])
                take_core(l, core, from, wanted, to);
        }
}

void numa_take(const struct machine_layout *l, struct machine_room from, unsigned nodes,
               struct numa_request *d, struct machine_room *to)
{
    take_cpus(l, &from.cpus, nodes, &d->cpus, &to->cpus);
    for (size_t k = 0; k < MEMORY_KINDS; k++)
        for (size_t node = 0; node < MACHINE_NODES; node++) {
            int64_t part = from.bytes[k][node] < d->bytes[k] ? from.bytes[k][node] : d->bytes[k];
            if (part <= 0 || !(nodes >> node & 1))
                continue;
            to->bytes[k][node] += part;
            d->bytes[k] -= part;
        }
}

bool numa_fits(const struct machine_layout *l, const struct machine_room *room, unsigned nodes,
               struct numa_request d)
{
    struct machine_room taken = {0};
    numa_take(l, *room, nodes, &d, &taken);
    return numa_request_is_empty(&d);
}
