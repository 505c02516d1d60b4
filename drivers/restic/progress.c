/* See progress.h. */
#include "drivers/restic/progress.h"

/* More than an idle restic spends on its lock and on garbage collection. */
enum { MIN_IO_BYTES = 64 * 1024, MIN_CPU_MS = 3000 };

void restic_progress_init(struct restic_progress *p, int limit_s, int64_t now_ms)
{
    *p = (struct restic_progress){.limit_ms = limit_s * INT64_C(1000), .worked_at_ms = now_ms};
}

void restic_progress_add_work(struct restic_progress *p, struct restic_work work, int64_t now_ms)
{
    if (work.io_bytes - p->work.io_bytes >= MIN_IO_BYTES ||
        work.cpu_ms - p->work.cpu_ms >= MIN_CPU_MS) {
        p->work = work;
        p->worked_at_ms = now_ms;
    }
}

/* Its entry, or else the one that has been quiet for the longest. */
static struct restic_failing_request *entry_for(struct restic_progress *p, uint64_t name)
{
    struct restic_failing_request *oldest = &p->failing[0];
    for (size_t i = 0; i < RESTIC_PROGRESS_REQUESTS; i++) {
        if (p->failing[i].name == name)
            return &p->failing[i];
        if (p->failing[i].last_ms < oldest->last_ms)
            oldest = &p->failing[i];
    }
    return oldest;
}

/* restic 0.14 does not report a recovery, so a name that returns much later is a new request. */
void restic_progress_add_request(struct restic_progress *p, const struct restic_request *r,
                                 int64_t now_ms)
{
    const uint64_t name = str_hash_stable(r->name) | 1;
    struct restic_failing_request *f = entry_for(p, name);
    if (r->outcome != RESTIC_REQUEST_IS_RETRIED) {
        if (f->name == name)
            *f = (struct restic_failing_request){0};
        return;
    }
    if (f->name != name || now_ms - f->last_ms > 2 * p->limit_ms)
        *f = (struct restic_failing_request){.name = name, .first_ms = now_ms};
    f->last_ms = now_ms;
    p->keeps_failing |= now_ms - f->first_ms >= p->limit_ms;
}

bool restic_progress_is_stuck(const struct restic_progress *p, int64_t now_ms)
{
    return p->keeps_failing || now_ms - p->worked_at_ms >= p->limit_ms;
}
