/* See pressure.h. */
#include "kube/health/pressure.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"

enum { SOFT_GRACE_S = 90, TRANSITION_S = 300, WHOLE = 100 * 1000 };

const struct pressure_texts pressure_texts[PRESSURE_CONDITIONS] = {
    [MEMORY_PRESSURE] = {"MemoryPressure",
                         {"KubeletHasSufficientMemory", "KubeletHasInsufficientMemory"},
                         {"kubelet has sufficient memory available",
                          "kubelet has insufficient memory available"},
                         {"NodeHasSufficientMemory", "NodeHasInsufficientMemory"}},
    [DISK_PRESSURE] = {"DiskPressure",
                       {"KubeletHasNoDiskPressure", "KubeletHasDiskPressure"},
                       {"kubelet has no disk pressure", "kubelet has disk pressure"},
                       {"NodeHasNoDiskPressure", "NodeHasDiskPressure"}},
    [PID_PRESSURE] = {"PIDPressure",
                      {"KubeletHasSufficientPID", "KubeletHasInsufficientPID"},
                      {"kubelet has sufficient PID available",
                       "kubelet has insufficient PID available"},
                      {"NodeHasSufficientPID", "NodeHasInsufficientPID"}},
};

static const struct {
    const char *name, *resource;
    enum pressure_condition condition;
    struct threshold hard;
} signals[PRESSURE_SIGNALS] = {
    /* Upstream's 100Mi would be half of a small machine. With 1 GiB it is 100Mi. */
    [PRESSURE_MEMORY] = {"memory.available", "memory", MEMORY_PRESSURE, {100 << 20, 12500}},
    /* A tenth of a large disk, which on a host others fill too, is no shortage. */
    [PRESSURE_DISK] = {"nodefs.available", "ephemeral-storage", DISK_PRESSURE, {2LL << 30, 10000}},
    [PRESSURE_INODES] = {"nodefs.inodesFree", "inodes", DISK_PRESSURE, {0, 5000}},
    [PRESSURE_PIDS] = {"pid.available", "pids", PID_PRESSURE, {0, 0}},
};

const char *pressure_signal_name(enum pressure_signal signal)
{
    return signals[signal].name;
}

const char *pressure_resource(enum pressure_signal signal)
{
    return signals[signal].resource;
}

static struct threshold threshold_of(const struct json *value)
{
    struct str text = json_str(value);
    if (str_ends(text, STR("%")))
        return (struct threshold){.milli_percent =
                                      quantity_text_milli(str_make(text.p, text.n - 1))};
    return (struct threshold){.amount = json_i64(value, quantity_text_value(text))};
}

/* Images, containers and volumes share one disk, whose signals so have three names. */
static const struct json *setting_of(const struct json *settings, const char *kind, size_t signal)
{
    static const char *const others[] = {"imagefs", "containerfs"};
    const char *name = signals[signal].name;
    const struct json *map = json_get(settings, kind), *found = json_get(map, name);
    char other[32];
    for (size_t i = 0; !found && signals[signal].condition == DISK_PRESSURE && i < 2; i++) {
        STR_MUST_FORMAT(other, sizeof other, "%s%s", others[i], name + strcspn(name, "."));
        found = json_get(map, other);
    }
    return found;
}

void pressure_init(struct pressure *p, const struct json *settings)
{
    *p = (struct pressure){
        .soft_grace_ms = json_path_i64(settings, "soft_grace_period_seconds", SOFT_GRACE_S) * 1000,
        .transition_ms =
            json_path_i64(settings, "pressure_transition_period_seconds", TRANSITION_S) * 1000,
    };
    for (size_t i = 0; i < PRESSURE_SIGNALS; i++) {
        const struct json *hard = setting_of(settings, "hard", i);
        p->hard[i] = hard ? threshold_of(hard) : signals[i].hard;
        p->soft[i] = threshold_of(setting_of(settings, "soft", i));
        p->reclaim[i] = threshold_of(setting_of(settings, "minimum_reclaim", i));
    }
}

int64_t pressure_threshold(struct threshold t, int64_t capacity)
{
    int64_t share = (int64_t)((__int128)capacity * t.milli_percent / WHOLE);
    if (!capacity) /* not counted on this machine */
        return 0;
    return t.amount && (!share || t.amount < share) ? t.amount : share;
}

int64_t pressure_reserve(const struct json *settings, enum pressure_signal signal, int64_t capacity)
{
    struct pressure p;
    pressure_init(&p, settings);
    int64_t min = pressure_threshold(p.hard[signal], capacity);
    return min < capacity ? min : capacity;
}

/* Of the machine, or of what its pods may have together (upstream's allocatableMemory.available).
 */
static int64_t memory_left(const struct machine_usage *u)
{
    int64_t for_pods = u->pods_limit_bytes - u->pods_working_set_bytes;
    return u->pods_limit_bytes && for_pods < u->memory_available_bytes ? for_pods
                                                                       : u->memory_available_bytes;
}

bool pressure_observe(struct pressure *p, const struct machine_usage *u, int64_t now_ms,
                      struct threshold_met *ret_threshold_met)
{
    const int64_t capacity[PRESSURE_SIGNALS] = {u->memory_bytes, u->disk_bytes, u->inodes, u->pids};
    const int64_t left[PRESSURE_SIGNALS] = {memory_left(u), u->disk_available_bytes, u->inodes_free,
                                            u->pids_free};
    bool found = false;
    for (enum pressure_signal i = 0; i < PRESSURE_SIGNALS; i++) {
        int64_t hard = pressure_threshold(p->hard[i], capacity[i]),
                soft = pressure_threshold(p->soft[i], capacity[i]);
        int64_t more = pressure_threshold(p->reclaim[i], capacity[i]);
        bool below_hard = hard && left[i] - (p->was_hard[i] ? more : 0) < hard;
        bool below_soft = soft && left[i] - (p->was_soft[i] ? more : 0) < soft;
        if (!below_soft)
            p->soft_due_ms[i] = 0;
        else if (!p->soft_due_ms[i])
            p->soft_due_ms[i] = now_ms + p->soft_grace_ms;
        p->was_hard[i] = below_hard;
        p->was_soft[i] = below_soft && now_ms >= p->soft_due_ms[i];
        if (below_hard || below_soft)
            p->until_ms[signals[i].condition] = now_ms + p->transition_ms + 1;
        const bool takes_turn =
            !found || (p->fruitless[ret_threshold_met->signal] && !p->fruitless[i]);
        if (takes_turn && (below_hard || p->was_soft[i])) {
            *ret_threshold_met =
                (struct threshold_met){i, below_hard, below_hard ? hard : soft, left[i]};
            found = true;
        }
    }
    /* All have had their turn. */
    if (!found || p->fruitless[ret_threshold_met->signal] ||
        ret_threshold_met->signal == PRESSURE_SIGNALS - 1)
        memset(p->fruitless, 0, sizeof p->fruitless);
    for (size_t i = 0; i < PRESSURE_CONDITIONS; i++)
        p->conditions[i] = now_ms < p->until_ms[i];
    return found;
}
