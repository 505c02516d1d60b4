/* Converts linux.resources, which is specified for cgroup v1, to cgroup v2 files. As in runc, 0
 * means unset and -1 removes a limit. Settings without a v2 equivalent are rejected. */
#include "node/oci/reader.h"

enum { LIMITS = 1024 };
static const char only_v1[] = "requires cgroup v1, but this runtime uses cgroup v2";

struct limits {
    struct oci_reader *r;
    struct container_pair *at;
    size_t count;
};

/* file and value are NULL when memory ran out. */
static void put(struct limits *l, const char *file, const char *value)
{
    if (l->r->rc < 0)
        return;
    if (!file || !value)
        l->r->rc = err_set(l->r->err, E_NOMEM, "out of memory");
    else if (l->count == LIMITS)
        l->r->rc = err_set(l->r->err, E_LIMIT, "linux.resources: more than %d limits", LIMITS);
    else if (strchr(file, '/') || !strchr(file, '.'))
        oci_wrong(l->r, "linux.resources", file, "the name of a cgroup file, like memory.high");
    else
        l->at[l->count++] = (struct container_pair){file, value};
}

static const char *amount(struct limits *l, int64_t value)
{
    const char *text = value < 0 ? "max" : arena_printf(l->r->a, "%lld", (long long)value);
    if (!text)
        put(l, NULL, NULL);
    return text ? text : "";
}

static void read_memory(struct limits *l, const struct json *o)
{
    static const char where[] = "linux.resources.memory";
    int64_t limit = oci_number(l->r, o, where, "limit", 0);
    int64_t both = oci_number(l->r, o, where, "swap", 0);
    int64_t reservation = oci_number(l->r, o, where, "reservation", 0);
    if (both > 0 && (!limit || both < limit))
        oci_wrong(l->r, where, "swap",
                  "the sum of memory and swap: at least the memory limit, which must also be set");
    if (both || limit < 0)
        put(l, "memory.swap.max", amount(l, both <= 0 ? -1 : limit < 0 ? both : both - limit));
    if (limit)
        put(l, "memory.max", amount(l, limit));
    if (reservation)
        put(l, "memory.low", amount(l, reservation));
    static const char *const old[] = {"kernel", "kernelTCP", "swappiness", "disableOOMKiller"};
    for (size_t i = 0; i < sizeof old / sizeof old[0]; i++)
        if (json_i64(json_get(o, old[i]), 0) != -1)
            oci_refuse(l->r, o, where, old[i], only_v1);
}

static void read_cpu(struct limits *l, const struct json *o, const char *cpu_max)
{
    static const char where[] = "linux.resources.cpu";
    int64_t shares = oci_number_in(l->r, o, where, "shares", 2, 262144, 0);
    int64_t quota = oci_number(l->r, o, where, "quota", 0);
    int64_t period = oci_number_in(l->r, o, where, "period", 1000, 1000000, 0);
    int64_t burst = oci_number(l->r, o, where, "burst", -1);
    int64_t idle = oci_number_in(l->r, o, where, "idle", 0, 1, -1);
    const char *cpus = oci_text(l->r, o, where, "cpus"), *mems = oci_text(l->r, o, where, "mems");
    if (idle >= 0)
        put(l, "cpu.idle", amount(l, idle));
    if (shares && idle != 1)
        put(l, "cpu.weight", amount(l, container_cpu_weight(shares)));
    if (quota || period) { /* the kernel keeps its period when none is written */
        struct str first =
            quota ? str_of(amount(l, quota)) : str_make(cpu_max, strcspn(cpu_max, " "));
        put(l, "cpu.max",
            arena_printf(l->r->a, STR_FMT " %s", STR_ARG(first), period ? amount(l, period) : ""));
    }
    if (burst >= 0)
        put(l, "cpu.max.burst", amount(l, burst));
    if (cpus[0])
        put(l, "cpuset.cpus", cpus);
    if (mems[0])
        put(l, "cpuset.mems", mems);
    oci_refuse(l->r, o, where, "realtimeRuntime", only_v1);
    oci_refuse(l->r, o, where, "realtimePeriod", only_v1);
}

static const char block_io[] = "linux.resources.blockIO";

static void put_device(struct limits *l, const char *file, const struct json *device,
                       const char *key, int64_t value)
{
    long long major = oci_number(l->r, device, block_io, "major", 0);
    long long minor = oci_number(l->r, device, block_io, "minor", 0);
    put(l, file, arena_printf(l->r->a, "%lld:%lld %s%s", major, minor, key, amount(l, value)));
}

/* 10..1000 as 1..10000; 0: none. */
static int64_t io_weight(struct limits *l, const struct json *o)
{
    int64_t weight = oci_number_in(l->r, o, block_io, "weight", 10, 1000, 0);
    oci_refuse(l->r, o, block_io, "leafWeight", only_v1);
    return weight ? 1 + (weight - 10) * 9999 / 990 : 0;
}

static void read_io(struct limits *l, const struct json *o)
{
    static const struct container_pair throttles[] = {
        {"throttleReadBpsDevice", "rbps="},
        {"throttleWriteBpsDevice", "wbps="},
        {"throttleReadIOPSDevice", "riops="},
        {"throttleWriteIOPSDevice", "wiops="},
    };
    const struct json *j;
    int64_t weight = io_weight(l, o);
    if (weight)
        put(l, "io.weight", amount(l, weight));
    for (j = json_first(oci_array(l->r, o, block_io, "weightDevice")); j; j = j->next)
        if ((weight = io_weight(l, j)))
            put_device(l, "io.weight", j, "", weight);
    for (size_t i = 0; i < sizeof throttles / sizeof throttles[0]; i++)
        for (j = json_first(oci_array(l->r, o, block_io, throttles[i].name)); j; j = j->next) {
            int64_t rate = oci_number(l->r, j, block_io, "rate", 0);
            put_device(l, "io.max", j, throttles[i].value, rate ? rate : -1);
        }
}

static void read_huge_pages(struct limits *l, const struct json *array)
{
    static const char where[] = "linux.resources.hugepageLimits";
    for (const struct json *j = json_first(array); j; j = j->next) {
        const char *size = oci_text(l->r, j, where, "pageSize");
        const char *limit = amount(l, oci_number(l->r, j, where, "limit", 0));
        put(l, arena_printf(l->r->a, "hugetlb.%s.max", size), limit);
        put(l, arena_printf(l->r->a, "hugetlb.%s.rsvd.max", size), limit);
    }
}

static void read_rdma(struct limits *l, const struct json *object)
{
    static const char where[] = "linux.resources.rdma";
    for (const struct json *j = json_first(object); j; j = j->next) {
        const char *handles = amount(l, oci_number(l->r, j, where, "hcaHandles", -1));
        const char *objects = amount(l, oci_number(l->r, j, where, "hcaObjects", -1));
        put(l, "rdma.max",
            arena_printf(l->r->a, "%s hca_handle=%s hca_object=%s", j->key.p, handles, objects));
    }
}

const struct container_pair *oci_read_limits(struct oci_reader *r, const struct json *resources,
                                             const char *cpu_max, size_t *ret_count)
{
    static const char where[] = "linux.resources";
    struct limits l = {.r = r, .at = arena_alloc(r->a, LIMITS * sizeof *l.at)};
    size_t count;
    if (!l.at)
        put(&l, NULL, NULL);
    read_memory(&l, oci_object(r, resources, where, "memory"));
    read_cpu(&l, oci_object(r, resources, where, "cpu"), cpu_max);
    read_io(&l, oci_object(r, resources, where, "blockIO"));
    read_huge_pages(&l, oci_array(r, resources, where, "hugepageLimits"));
    read_rdma(&l, oci_object(r, resources, where, "rdma"));
    int64_t pids =
        oci_number(r, oci_object(r, resources, where, "pids"), "linux.resources.pids", "limit", 0);
    if (pids)
        put(&l, "pids.max", amount(&l, pids));
    oci_refuse(r, resources, where, "network", only_v1);
    const struct container_pair *unified = oci_pairs(r, resources, where, "unified", &count);
    for (size_t i = 0; i < count; i++)
        put(&l, unified[i].name, unified[i].value);
    *ret_count = l.count;
    return l.at;
}
