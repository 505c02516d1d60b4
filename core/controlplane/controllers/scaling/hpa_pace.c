/*
 * How fast an autoscaler may follow its own wishes: stabilisation holds it to the most careful wish of a while,
 * policies to so many pods in a period. Source: KEP-853.
 */
#include <math.h>

#include "controlplane/controllers/scaling/hpa.h"

enum { DOWN_WINDOW_S = 300, DEFAULT_PERIOD_S = 15, LONGEST_S = 3600, HISTORY_BYTES = 64 * 1024 };

static void note(struct buf *history, int64_t now_s, int64_t value)
{
    struct hpa_record r = {now_s, value}, oldest;
    while (buf_len(history) >= sizeof r) {
        memcpy(&oldest, buf_str(history).p, sizeof oldest);
        if (oldest.time_s + LONGEST_S > now_s && buf_len(history) + sizeof r <= HISTORY_BYTES)
            break;
        buf_consume(history, sizeof r);
    }
    buf_append(history, &r, sizeof r);
    history->failed = false; /* out of memory: this one is forgotten */
}

static struct hpa_record record_at(const struct buf *history, size_t i)
{
    struct hpa_record r;
    memcpy(&r, buf_str(history).p + i * sizeof r, sizeof r);
    return r;
}

static size_t records(const struct buf *history)
{
    return buf_len(history) / sizeof(struct hpa_record);
}

static int64_t since(const struct buf *history, int64_t from_s)
{
    int64_t sum = 0;
    for (size_t i = 0; i < records(history); i++) {
        struct hpa_record r = record_at(history, i);
        sum += r.time_s > from_s ? r.value : 0;
    }
    return sum;
}

static bool has_behavior(const struct hpa_look *l)
{
    return !json_absent(json_get(l->spec, "behavior"));
}

void hpa_pace_begin(struct hpa_look *l)
{
    if (!records(&l->state->said))
        note(&l->state->said, plan_now_s(l->plan), l->current);
}

/* Between the lowest wish of the upward window and the highest of the downward one; without a behavior, the
 * latter. */
static int64_t stabilize(struct hpa_look *l, int64_t wish)
{
    int64_t now = plan_now_s(l->plan), low = wish, high = wish;
    int64_t up_s = json_path_i64(l->spec, "behavior.scaleUp.stabilizationWindowSeconds", 0);
    int64_t down_s = json_path_i64(l->spec, "behavior.scaleDown.stabilizationWindowSeconds", DOWN_WINDOW_S);
    for (size_t i = 0; i < records(&l->state->said); i++) {
        struct hpa_record r = record_at(&l->state->said, i);
        low = r.time_s > now - up_s && r.value < low ? r.value : low;
        high = r.time_s > now - down_s && r.value > high ? r.value : high;
    }
    note(&l->state->said, now, wish);
    if (!has_behavior(l))
        return high;
    int64_t at = l->current < low ? low : l->current;
    return at > high ? high : at;
}

struct pace {
    int64_t limit;
    bool any;
};

/* What one policy allows, and of several the least or the most careful one. */
static void allow(struct hpa_look *l, struct pace *p, bool up, bool least, const char *type, int64_t value, int64_t period_s)
{
    int64_t from = plan_now_s(l->plan) - period_s;
    int64_t start = l->current - since(&l->state->raised, from) + since(&l->state->lowered, from);
    double part = (double)start * (up ? 1 + (double)value / 100 : 1 - (double)value / 100);
    int64_t limit = up ? start + value : start - value;
    if (cstr_eq(type, "Percent"))
        limit = up ? (int64_t)ceil(part) : (int64_t)part;
    bool smaller_change = up ? limit < p->limit : limit > p->limit;
    if (!p->any || smaller_change == least)
        p->limit = limit;
    p->any = true;
}

static int64_t rate_limit(struct hpa_look *l, bool up)
{
    const struct json *rules = json_path(l->spec, up ? "behavior.scaleUp" : "behavior.scaleDown");
    const char *select = json_path_cstr(rules, "selectPolicy");
    struct pace p = {.limit = l->current};
    bool least = cstr_eq(select, "Min");
    if (!has_behavior(l)) /* twice as many at each look, or four */
        return !up ? 0 : l->current > 2 ? 2 * l->current : 4;
    if (cstr_eq(select, "Disabled"))
        return l->current;
    for (const struct json *m = json_first(json_get(rules, "policies")); m; m = m->next)
        allow(l, &p, up, least, json_path_cstr(m, "type"), json_path_i64(m, "value", 0),
              json_path_i64(m, "periodSeconds", DEFAULT_PERIOD_S));
    if (!p.any) {
        allow(l, &p, up, least, "Percent", 100, DEFAULT_PERIOD_S);
        if (up)
            allow(l, &p, up, least, "Pods", 4, DEFAULT_PERIOD_S);
    }
    return up ? (p.limit > l->current ? p.limit : l->current) : p.limit < l->current ? p.limit : l->current;
}

struct hpa_limit hpa_pace(struct hpa_look *l, int64_t wish)
{
    int64_t stable = stabilize(l, wish);
    struct hpa_limit r = {.replicas = stable,
                          .stabilized = stable != wish,
                          .stable_reason = "ReadyForNewScale",
                          .stable_message = "recommended size matches current size",
                          .reason = "DesiredWithinRange",
                          .message = "the desired count is within the acceptable range"};
    if (r.stabilized) {
        bool up = wish >= l->current && has_behavior(l);
        r.stable_reason = up ? "ScaleUpStabilized" : "ScaleDownStabilized";
        r.stable_message = up ? "recent recommendations were lower than current one, applying the lowest recent recommendation"
                              : "recent recommendations were higher than current one, applying the highest recent recommendation";
    }
    bool up = stable > l->current;
    int64_t rate = stable == l->current ? stable : rate_limit(l, up), bound = up ? l->max : l->min;
    bool by_rate = up ? rate < bound : rate > bound;
    bound = by_rate ? rate : bound;
    r.limited = stable != l->current && (up ? stable > bound : stable < bound);
    if (!r.limited)
        return r;
    r.replicas = bound;
    r.reason = by_rate ? (up ? "ScaleUpLimit" : "ScaleDownLimit") : up ? "TooManyReplicas" : "TooFewReplicas";
    r.message = by_rate ? (up ? "the desired replica count is increasing faster than the maximum scale rate"
                              : "the desired replica count is decreasing faster than the maximum scale rate")
                : up    ? "the desired replica count is more than the maximum replica count"
                        : "the desired replica count is less than the minimum replica count";
    return r;
}

void hpa_pace_note(struct hpa_look *l, int64_t replicas)
{
    if (replicas > l->current)
        note(&l->state->raised, plan_now_s(l->plan), replicas - l->current);
    else if (replicas < l->current)
        note(&l->state->lowered, plan_now_s(l->plan), l->current - replicas);
}
