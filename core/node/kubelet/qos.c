/* See qos.h. */
#include "node/kubelet/qos.h"

#include "lib/base/str_buffer.h"
#include "lib/codec/quantity.h"

enum {
    SHARES_LEAST = 2, SHARES_MOST = 262144, QUOTA_LEAST_US = 1000,
    SCORE_GUARANTEED = -997, SCORE_BEST_EFFORT = 1000, PRIORITY_CRITICAL = 2000000000,
    PRIORITY_NODE_CRITICAL = 2000001000,
};

static const struct json *amount(const struct json *container, const char *kind, const char *resource)
{
    return json_get(json_get(json_get(container, "resources"), kind), resource);
}

/* Quantities are strings, and bare numbers in what a user wrote. */
static int64_t value_of(const struct json *q, bool milli, int64_t otherwise)
{
    if (json_absent(q))
        return otherwise;
    if (!json_is(q, JSON_STRING))
        return json_i64(q, 0) * (milli ? 1000 : 1);
    return milli ? quantity_text_milli(json_str(q)) : quantity_text_value(json_str(q));
}

int64_t qos_limit(const struct json *spec, const struct json *container, const char *resource, bool milli)
{
    int64_t own = value_of(amount(container, "limits", resource), milli, 0);
    return own ? own : value_of(amount(spec, "limits", resource), milli, 0);
}

int64_t qos_request(const struct json *container, const char *resource, bool milli)
{
    const struct json *q = amount(container, "requests", resource);
    return value_of(q ? q : amount(container, "limits", resource), milli, 0);
}

int64_t qos_cpu_milli(const struct json *container, const char *kind)
{
    return value_of(amount(container, kind, "cpu"), true, -1);
}

int64_t qos_memory_bytes(const struct json *container, const char *kind)
{
    return value_of(amount(container, kind, "memory"), false, -1);
}

static void classify_one(const struct json *c, bool *guaranteed, bool *any)
{
    static const char *const resources[] = {"cpu", "memory"};
    for (int i = 0; i < 2; i++) {
        int64_t limit = value_of(amount(c, "limits", resources[i]), true, 0);
        int64_t request = qos_request(c, resources[i], true);
        *any |= limit > 0 || request > 0;
        *guaranteed &= limit > 0 && limit == request;
    }
}

static void classify(const struct json *containers, bool *guaranteed, bool *any)
{
    for (struct json *c = json_first(containers); c; c = c->next)
        classify_one(c, guaranteed, any);
}

bool qos_has_own(const struct json *spec)
{
    return json_count(json_path(spec, "resources.requests")) || json_count(json_path(spec, "resources.limits"));
}

enum qos qos_of(const struct json *spec)
{
    bool guaranteed = true, any = false;
    if (qos_has_own(spec)) {
        classify_one(spec, &guaranteed, &any);
    } else {
        classify(json_get(spec, "containers"), &guaranteed, &any);
        classify(json_get(spec, "initContainers"), &guaranteed, &any);
    }
    if (!any)
        return QOS_BEST_EFFORT;
    return guaranteed ? QOS_GUARANTEED : QOS_BURSTABLE;
}

bool qos_is_critical(const struct json *spec)
{
    return json_path_i64(spec, "priority", 0) >= PRIORITY_CRITICAL;
}

const char *qos_name(enum qos q)
{
    static const char *const names[] = {[QOS_GUARANTEED] = "Guaranteed",
                                        [QOS_BURSTABLE] = "Burstable",
                                        [QOS_BEST_EFFORT] = "BestEffort"};
    return names[q];
}

void qos_cgroup(enum qos q, const char *uid, char *ret_path, size_t size)
{
    static const char *const parents[] = {[QOS_GUARANTEED] = "",
                                          [QOS_BURSTABLE] = "burstable/",
                                          [QOS_BEST_EFFORT] = "besteffort/"};
    STR_MUST_FORMAT(ret_path, size, "%spod%s", parents[q], uid);
}

/* The most that its containers have at one time. *all: each names it. */
static int64_t peak(const struct json *spec, const char *resource, bool milli, bool limits, bool *all)
{
    __int128 running = 0, most = 0;
    *all = true;
    for (int init = 1; init >= 0; init--)
        for (struct json *c = json_first(json_get(spec, init ? "initContainers" : "containers")); c; c = c->next) {
            int64_t own = limits ? qos_limit(NULL, c, resource, milli) : qos_request(c, resource, milli);
            *all &= own > 0;
            most = running + own > most ? running + own : most;
            if (!init || cstr_eq(json_path_cstr(c, "restartPolicy"), "Always"))
                running += own;
        }
    return most > INT64_MAX / 2 ? INT64_MAX / 2 : (int64_t)most;
}

int64_t qos_pod_request(const struct json *spec, const char *resource, bool milli)
{
    bool all;
    int64_t sum = peak(spec, resource, milli, false, &all);
    const struct json *own = amount(spec, "requests", resource);
    if (own || sum == 0)
        sum = value_of(own ? own : amount(spec, "limits", resource), milli, sum);
    return sum + value_of(json_get(json_get(spec, "overhead"), resource), milli, 0);
}

/* A sidecar counts as no smaller than the smallest main container, so that it is not killed before all of them.
 * What the pod requests beyond its containers is shared equally. */
static int64_t scored_memory(const struct json *spec, const struct json *container)
{
    const struct json *mains = json_get(spec, "containers"), *inits = json_get(spec, "initContainers");
    int64_t request = qos_request(container, "memory", false), smallest = INT64_MAX;
    bool all;
    for (const struct json *c = json_first(mains); c; c = c->next) {
        const int64_t own = qos_request(c, "memory", false);
        smallest = own < smallest ? own : smallest;
    }
    if (str_is(json_path_str(container, "restartPolicy"), "Always") && request < smallest)
        request = smallest;
    const int64_t rest = qos_memory_bytes(spec, "requests") - peak(spec, "memory", false, false, &all);
    const int64_t count = (int64_t)(json_count(mains) + json_count(inits));
    return rest > 0 && count && request < INT64_MAX / 2 ? request + rest / count : request;
}

int qos_oom_score_adj(const struct json *spec, const struct json *container, int64_t capacity_bytes)
{
    if (json_path_i64(spec, "priority", 0) >= PRIORITY_NODE_CRITICAL ||
        str_is(json_path_str(spec, "priorityClassName"), "system-node-critical"))
        return SCORE_GUARANTEED;
    switch (qos_of(spec)) {
    case QOS_GUARANTEED:
        return SCORE_GUARANTEED;
    case QOS_BEST_EFFORT:
        return SCORE_BEST_EFFORT;
    case QOS_BURSTABLE:
        break;
    }
    int64_t request = scored_memory(spec, container);
    int64_t score = capacity_bytes > 0 ? 1000 - (int64_t)((double)request * 1000 / (double)capacity_bytes) : 999;
    if (score < 1000 + SCORE_GUARANTEED)
        return 1000 + SCORE_GUARANTEED;
    return score >= SCORE_BEST_EFFORT ? SCORE_BEST_EFFORT - 1 : (int)score;
}

int64_t qos_cpu_shares(int64_t cpu_milli)
{
    int64_t shares = cpu_milli * 1024 / 1000;
    if (shares < SHARES_LEAST)
        return SHARES_LEAST;
    return shares > SHARES_MOST ? SHARES_MOST : shares;
}

int64_t qos_cpu_quota_us(int64_t cpu_milli, int64_t period_us)
{
    int64_t quota = cpu_milli * period_us / 1000;
    return quota < QUOTA_LEAST_US ? QUOTA_LEAST_US : quota;
}

int64_t qos_pod_limit(const struct json *spec, const char *resource, bool milli)
{
    bool all = true;
    int64_t limit = qos_limit(spec, NULL, resource, milli);
    if (!limit)
        limit = peak(spec, resource, milli, true, &all);
    return all ? limit + value_of(json_get(json_get(spec, "overhead"), resource), milli, 0) : 0;
}
