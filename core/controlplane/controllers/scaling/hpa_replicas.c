/*
 * From what is used to how many pods there should be. Pods of which nothing is known, or that only begin, are
 * taken for what makes the change smaller. Source: kubernetes.io, "Horizontal Pod Autoscaling", "Algorithm
 * details".
 */
#include <math.h>

#include "controlplane/controllers/scaling/hpa.h"

enum { BEGINNING_S = 300, FIRST_READY_S = 30 };

enum standing { COUNTS, UNREADY, MISSING, IGNORED };

/* Is what a pod uses of the processor still that of its start? */
static bool begins(const struct hpa_sample *s, int64_t now_s)
{
    const struct json *ready = ctl_condition(s->pod, "Ready");
    int64_t start = ctl_time(json_path(s->pod, "status.startTime")), since = ctl_time(json_get(ready, "lastTransitionTime"));
    bool unready = cstr_eq(json_path_cstr(ready, "status"), "False");
    if (!ready || !start)
        return true;
    if (start + BEGINNING_S > now_s)
        return unready || s->time_s < since + s->window_s;
    return unready && start + FIRST_READY_S > since;
}

static enum standing standing_of(const struct hpa_sample *s, bool cpu, int64_t now_s)
{
    const char *phase = json_path_cstr(s->pod, "status.phase");
    if (!json_absent(json_path(s->pod, "metadata.deletionTimestamp")) || cstr_eq(phase, "Failed"))
        return IGNORED;
    if (cstr_eq(phase, "Pending"))
        return UNREADY;
    if (!s->found)
        return MISSING;
    return cpu && begins(s, now_s) ? UNREADY : COUNTS;
}

struct sums {
    __extension__ __int128 value, request; /* thousandths of bytes, of thousands of pods */
    int64_t count;
};

static int64_t round_up(double replicas)
{
    return replicas <= 0 ? 0 : replicas < INT32_MAX ? (int64_t)ceil(replicas) : INT32_MAX;
}

static double ratio(const struct sums *s, const struct hpa_aim *aim, int64_t *ret_use)
{
    *ret_use = (int64_t)(aim->by_request ? s->value * 100 / s->request : s->value / s->count);
    return (double)*ret_use / (double)aim->value;
}

static bool within(const struct hpa_look *l, double r)
{
    return r >= 1 - l->down && r <= 1 + l->up;
}

static void add(struct sums *s, int64_t value, int64_t request)
{
    s->value += value;
    s->request += request;
    s->count++;
}

const char *hpa_replicas_by_pods(struct hpa_look *l, struct hpa_sample *samples, size_t count, const struct hpa_aim *aim,
                                 int64_t *ret_replicas, int64_t *ret_use, int64_t *ret_average)
{
    struct sums known = {0}, all;
    size_t missing = 0, unready = 0;
    int64_t use;
    if (!count)
        return "no pods returned by selector while calculating replica count";
    for (size_t i = 0; i < count; i++) {
        enum standing st = standing_of(&samples[i], aim->cpu, plan_now_s(l->plan));
        missing += st == MISSING;
        unready += st == UNREADY;
        if (st == COUNTS)
            add(&known, samples[i].value, samples[i].request);
    }
    if (!known.count)
        return "did not receive metrics for targeted pods (pods might be unready)";
    if (aim->by_request && !known.request)
        return "no metrics returned matched known pods";
    double r = ratio(&known, aim, ret_use);
    bool up_with_unready = unready && r > 1;
    *ret_average = (int64_t)(known.value / known.count);
    *ret_replicas = l->current;
    if (*ret_use == aim->value) /* there is no direction in which to be careful */
        return NULL;
    if (!up_with_unready && !missing) {
        if (!within(l, r))
            *ret_replicas = round_up(r * (double)known.count);
        return NULL;
    }
    all = known;
    for (size_t i = 0; i < count; i++) {
        enum standing st = standing_of(&samples[i], aim->cpu, plan_now_s(l->plan));
        int64_t request = samples[i].request, full = aim->value > 100 ? aim->value : 100;
        if (st == MISSING)
            add(&all, r >= 1 ? 0 : aim->by_request ? request * full / 100 : aim->value, request);
        else if (st == UNREADY && up_with_unready)
            add(&all, 0, request);
    }
    double guess = ratio(&all, aim, &use);
    int64_t wish = round_up(guess * (double)all.count);
    bool turned = (r < 1 && guess > 1) || (r > 1 && guess < 1);
    bool backwards = (guess < 1 && wish > l->current) || (guess > 1 && wish < l->current);
    if (!within(l, guess) && !turned && !backwards)
        *ret_replicas = wish;
    return NULL;
}

int64_t hpa_replicas_by_value(struct hpa_look *l, int64_t value, int64_t aim, bool each)
{
    double r = (double)value / (double)aim;
    int64_t ready = 0;
    if (each) {
        bool fits = l->observed && within(l, r / (double)l->observed);
        return fits ? l->observed : round_up(r);
    }
    if (!l->current)
        return round_up(r);
    if (within(l, r))
        return l->current;
    for (size_t i = 0; i < l->pods.count; i++)
        ready += cstr_eq(json_path_cstr(l->pods.at[i].tree, "status.phase"), "Running") && ctl_pod_ready(l->pods.at[i].tree);
    return l->pods.count ? round_up(r * (double)ready) : -1;
}
