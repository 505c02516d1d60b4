/*
 * How long a Job waits before it replaces a pod that failed: 10 s, doubled for each failure since a pod last
 * succeeded, at most 10 min. What was counted is kept in memory; when that is lost (another leader), the pods
 * that are still there tell it again.
 */
#include "controlplane/controllers/batch/job.h"

enum { FIRST_S = 10, MOST_S = 600, PODS_A_MS = 10, GATHER_MS = 1000 };

struct job_delay {
    struct map seen; /* uids of ended pods that were counted here and still bear the finalizer */
    int64_t failures, last_s; /* since a pod succeeded; of the last of them */
    int64_t success_s;
    size_t pods; /* that the job had when it was looked at last */
    char uid[]; /* of the job */
};

static void delay_free(void *delay)
{
    struct job_delay *d = delay;
    if (d)
        map_done(&d->seen, NULL);
    mem_free(d);
}

void job_delay_forget(struct jobs *ctl, const char *key)
{
    delay_free(map_remove(&ctl->delays, str_of(key)));
}

int64_t job_gather_ms(const struct jobs *ctl, const char *key)
{
    const struct job_delay *d = map_get(&ctl->delays, str_of(key));
    size_t ms = d ? d->pods / PODS_A_MS : 0;
    return ms < GATHER_MS ? (int64_t)ms : GATHER_MS;
}

void job_delays_done(struct jobs *ctl)
{
    map_done(&ctl->delays, delay_free);
}

int64_t job_delay_of(const struct job_pass *j, int64_t failures, int64_t last_s)
{
    int64_t delay = failures ? FIRST_S : 0;
    for (int64_t i = 1; i < failures && delay < MOST_S; i++)
        delay *= 2;
    delay = (delay < MOST_S ? delay : MOST_S) + last_s - plan_now_s(j->plan);
    return delay > 0 ? delay : 0;
}

bool job_delay_known(const struct job_pass *j)
{
    const struct job_delay *d = map_get(&j->ctl->delays, str_of(j->key));
    return d && cstr_eq(d->uid, j->object->uid);
}

/* The record of this very job; *ret_fresh: it has counted nothing yet. */
static struct job_delay *delay_of(struct job_pass *j, bool *ret_fresh)
{
    struct job_delay *d = map_get(&j->ctl->delays, str_of(j->key));
    size_t n = strlen(j->object->uid) + 1;
    *ret_fresh = false;
    if (d && cstr_eq(d->uid, j->object->uid))
        return d;
    job_delay_forget(j->ctl, j->key);
    d = mem_zalloc(sizeof *d + n);
    if (!d)
        return NULL;
    memcpy(d->uid, j->object->uid, n);
    if (map_set(&j->ctl->delays, str_of(j->key), d, NULL) < 0) {
        delay_free(d);
        return NULL;
    }
    *ret_fresh = true;
    return d;
}

static bool is_new(const struct job_delay *d, const struct job_pod *p, bool fresh)
{
    return (p->succeeded || p->failed) && (fresh || (p->tracked && !map_has(&d->seen, str_of(p->object->uid))));
}

int64_t job_delay_left(struct job_pass *j)
{
    bool fresh;
    struct job_delay *d = delay_of(j, &fresh);
    struct map seen = {0};
    if (!d)
        return FIRST_S; /* out of memory: later */
    d->pods = (size_t)j->owned_pods->counts[JOB_TRACKED];
    for (size_t i = 0; i < j->count; i++)
        if (j->pods[i].succeeded && is_new(d, &j->pods[i], fresh)) {
            int64_t at = j->pods[i].end_s;
            d->success_s = at > d->success_s ? at : d->success_s;
            d->failures = d->last_s <= d->success_s ? 0 : d->failures;
        }
    for (size_t i = 0; i < j->count; i++) {
        const struct job_pod *p = &j->pods[i];
        int64_t at = p->failed && is_new(d, p, fresh) ? p->end_s : 0;
        if (at > d->success_s) {
            d->failures++;
            d->last_s = at > d->last_s ? at : d->last_s;
        }
        if ((p->succeeded || p->failed) && p->tracked && map_set(&seen, str_of(p->object->uid), d, NULL) < 0)
            continue; /* it is counted once more, and the wait longer */
    }
    if (d->last_s > plan_now_s(j->plan)) /* a clock that runs ahead must not stall the job */
        d->last_s = plan_now_s(j->plan);
    map_done(&d->seen, NULL);
    d->seen = seen;
    return job_delay_of(j, d->failures, d->last_s);
}
