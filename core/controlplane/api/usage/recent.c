/* See recent.h. Step N since 1970 is at N modulo the length of its ring. */
#include "controlplane/api/usage/recent.h"

#include "controlplane/api/usage/table.h"
#include "controlplane/api/usage/window.h"
#include "lib/base/mem.h"
#include "lib/codec/time.h"
#include "lib/port/crypto.h"

enum value { CPU, MEMORY, RECEIVED, SENT, RESTARTS, VALUES };
enum { OBJECT_KEY_BYTES = 352 }; /* a resource, a namespace and a name */
enum { MINUTES = 60, QUARTERS = 96, QUARTER_S = 15 * 60 };

static const char *const value_names[VALUES] = {[CPU] = "cpuMillicores",
                                                [MEMORY] = "memoryBytes",
                                                [RECEIVED] = "receivedBytesPerSecond",
                                                [SENT] = "sentBytesPerSecond",
                                                [RESTARTS] = "restarts"};

static const struct ring {
    int64_t first, length, step_s;
} rings[] = {{0, MINUTES, USAGE_MINUTE_S}, {MINUTES, QUARTERS, QUARTER_S}};

struct point {
    float sums[VALUES];
    float samples;
};

struct counters {
    uint64_t uid_hash;
    int64_t restarts;
    int64_t traffic_s, received_bytes, sent_bytes; /* traffic_s is 0 until they are known */
};

struct series {
    struct point points[MINUTES + QUARTERS];
    int64_t recorded_s;            /* the time of the newest point */
    char object[OBJECT_KEY_BYTES]; /* empty: the series ends with its last pod */
    struct counters counters;      /* of a pod, as of the last round that has ended */

    uint64_t round; /* the last one with a pod. The rest is of that round. */
    bool measured;
    double sums[VALUES];
    struct counters next_counters;
    size_t members; /* of a namespace: its other series */
};

/* 100 pods have at most 300 series. 256 bytes cover a digest and its entry in the map. */
_Static_assert((300 + RECENT_IDLE_SERIES_MAX) * (sizeof(struct series) + 256) <= 2 << 20,
               "the manual promises at most 2 MiB for 100 pods");

void usage_recent_done(struct usage_recent *h)
{
    map_done(&h->series, mem_free);
}

void usage_recent_begin(struct usage_recent *h, int64_t time_s)
{
    h->round++;
    h->time_s = time_s;
    h->limited = false;
}

/* The map has only this, because a tenant can make a key as long as an object. */
static struct str digest_of(struct str key, uint8_t digest[SHA256_BYTES])
{
    sha256_of(key, digest);
    return str_make(digest, SHA256_BYTES);
}

/* Takes a series into this round. Returns NULL in ret_series if there is no room. */
static int take(struct usage_recent *h, struct str key, struct series *parent,
                struct series **ret_series)
{
    uint8_t digest[SHA256_BYTES];
    key = digest_of(key, digest);
    struct series *s = map_get(&h->series, key);
    const bool taken = s && s->round == h->round;
    if ((!s && h->series.count >= RECENT_SERIES_MAX) ||
        (!taken && parent && parent->members >= RECENT_SERIES_PER_NAMESPACE)) {
        h->limited = true;
        *ret_series = NULL;
        return 0;
    }
    if (!s && (!(s = mem_zalloc(sizeof *s)) || map_set(&h->series, key, s, NULL) < 0)) {
        mem_free(s);
        return -E_NOMEM;
    }
    if (!taken) {
        s->round = h->round;
        s->measured = false;
        s->members = 0;
        memset(s->sums, 0, sizeof s->sums);
        if (parent)
            parent->members++;
    }
    *ret_series = s;
    return 0;
}

/* A counter that is lower than before has started again, as in a new sandbox. */
static double growth(int64_t before, int64_t now)
{
    return (double)(now >= before ? now - before : now);
}

/* The first round that sees a pod only notes its counters, unless the pod is newer than the round
 * before. A pod that crashes has its most restarts then. */
static void count(const struct usage_recent *h, struct series *s, const struct recent_pod *pod,
                  double values[VALUES])
{
    const int64_t time_s = h->time_s;
    const bool is_new = h->last_s && pod->created_s >= h->last_s;
    const uint64_t uid_hash = str_hash_stable(pod->uid);
    struct counters before = s->counters;
    if (before.uid_hash != uid_hash)
        before = (struct counters){.uid_hash = uid_hash, .restarts = is_new ? 0 : pod->restarts};
    values[RESTARTS] = growth(before.restarts, pod->restarts);
    s->next_counters = before;
    s->next_counters.restarts = pod->restarts;
    if (!pod->has_traffic)
        return;
    s->next_counters.traffic_s = time_s;
    s->next_counters.received_bytes = pod->received_bytes;
    s->next_counters.sent_bytes = pod->sent_bytes;
    if (!before.traffic_s || time_s <= before.traffic_s)
        return;
    const double seconds = (double)(time_s - before.traffic_s);
    values[RECEIVED] = growth(before.received_bytes, pod->received_bytes) / seconds;
    values[SENT] = growth(before.sent_bytes, pod->sent_bytes) / seconds;
}

static void add_values(struct series *s, const double values[VALUES])
{
    if (!s)
        return;
    s->measured = true;
    for (size_t i = 0; i < VALUES; i++)
        s->sums[i] += values[i];
}

static void set_object(struct series *s, struct str key)
{
    if (s && !str_copy(s->object, sizeof s->object, key))
        s->object[0] = 0;
}

int usage_recent_add(struct usage_recent *h, const struct recent_pod *pod)
{
    struct series *namespace = NULL, *workload = NULL, *own = NULL;
    double values[VALUES] = {[CPU] = pod->cpu_millicores, [MEMORY] = pod->memory_bytes};
    int rc = take(h, pod->namespace_key, NULL, &namespace);
    if (rc == 0 && namespace && !str_eq(pod->workload_key, pod->key))
        rc = take(h, pod->workload_key, namespace, &workload);
    if (rc == 0 && namespace)
        rc = take(h, pod->key, namespace, &own);
    set_object(namespace, pod->namespace_object);
    set_object(workload, pod->workload_object);
    if (rc < 0 || !pod->measured)
        return rc;
    if (own)
        count(h, own, pod, values);
    add_values(namespace, values);
    add_values(workload, values);
    add_values(own, values);
    return 0;
}

/* Whether a step's place in the ring has that step, and not one of another lap. */
static bool holds(const struct series *s, const struct ring *ring, int64_t step)
{
    const int64_t newest = s->recorded_s / ring->step_s;
    return step >= 0 && step <= newest && step > newest - ring->length;
}

static void record(struct series *s, int64_t time_s)
{
    for (const struct ring *ring = rings; ring < rings + sizeof rings / sizeof *rings; ring++) {
        const int64_t now = time_s / ring->step_s;
        for (int64_t step = now; step >= 0 && step > now - ring->length; step--)
            if (!holds(s, ring, step))
                s->points[ring->first + step % ring->length] = (struct point){0};
        struct point *p = &s->points[ring->first + now % ring->length];
        p->samples++;
        for (size_t i = 0; i < VALUES; i++)
            p->sums[i] += (float)s->sums[i];
    }
    s->recorded_s = time_s;
    s->counters = s->next_counters;
}

void usage_recent_end(struct usage_recent *h, bool (*exists)(void *ctx, struct str object),
                      void *ctx)
{
    struct map_iter it;
    struct str key;
    void *value;
    size_t idle = 0;
    h->last_s = h->time_s;
    for (map_iter_init(&h->series, &it); map_iter_next(&h->series, &it, &key, &value);) {
        struct series *s = value;
        if (s->round == h->round) {
            if (s->measured && h->time_s >= 0)
                record(s, h->time_s);
        } else if (!s->object[0] || h->time_s - s->recorded_s >= USAGE_DAY_S ||
                   !exists(ctx, str_of(s->object)) || ++idle > RECENT_IDLE_SERIES_MAX) {
            mem_free(map_remove(&h->series, key));
        }
    }
}

struct json *usage_recent_history(const struct usage_recent *h, struct arena *a, struct str key,
                                  bool whole_day, int64_t now_s)
{
    uint8_t digest[SHA256_BYTES];
    const struct series *s = map_get(&h->series, digest_of(key, digest));
    const struct ring *ring = &rings[whole_day];
    const int64_t first = now_s / ring->step_s - ring->length + 1;
    char start[TIME_TEXT];
    if (!s)
        return NULL;
    struct json *history = json_new(a, JSON_OBJECT);
    time_format(first * ring->step_s * 1000000, start);
    json_set_cstr(a, history, "start", start);
    json_set_i64(a, history, "stepSeconds", ring->step_s);
    for (size_t i = 0; i < VALUES; i++) {
        struct json *list = json_array_at(a, history, value_names[i]);
        for (int64_t step = first; step < first + ring->length; step++) {
            struct point p = {0};
            if (holds(s, ring, step))
                p = s->points[ring->first + step % ring->length];
            const double divisor = i == RESTARTS ? p.samples > 0 : p.samples;
            json_append(a, list, json_new_i64(a, usage_mean(p.sums[i], divisor)));
        }
    }
    return history;
}
