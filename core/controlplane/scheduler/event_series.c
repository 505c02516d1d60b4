/* See event_series.h. */
#include "controlplane/scheduler/event_series.h"

#include "controlplane/scheduler/report.h"
#include "lib/base/limits.h"
#include "lib/base/log.h"
#include "lib/codec/time.h"

enum { REFRESH_MS = 30 * 60 * 1000, EXPIRED_MS = 55 * 60 * 1000 };

void event_series_done(struct event_series *s)
{
    mem_free(s->name);
    *s = (struct event_series){0};
}

void event_series_start(struct event_series *s, struct reports *r, const struct report_event *e)
{
    event_series_done(s);
    report_named_event(r, e, &s->name);
    s->count = 1;
    s->written_ms = loop_now_ms(r->client->loop);
}

void event_series_repeat(struct event_series *s, struct reports *r, const struct report_event *e)
{
    struct arena a CLEANUP_ARENA = {0};
    char now[TIME_TEXT];
    const int64_t age_ms = loop_now_ms(r->client->loop) - s->written_ms;
    if (!s->name || age_ms >= EXPIRED_MS) {
        event_series_start(s, r, e);
        return;
    }
    if (++s->count > 2 && age_ms < REFRESH_MS)
        return;
    s->written_ms += age_ms;
    arena_init(&a, LIMIT_OBJECT_BYTES);
    time_format_micro(loop_realtime_ns(r->client->loop) / 1000, now);
    struct json *patch = json_new(&a, JSON_OBJECT), *series = json_object_at(&a, patch, "series");
    json_set_i64(&a, series, "count", s->count);
    json_set_cstr(&a, series, "lastObservedTime", now);
    const char *path =
        client_path(&a, "events.k8s.io", "v1", e->about.namespace, "events", s->name, NULL);
    if (a.failed ||
        report_send(r, "PATCH", path, "application/merge-patch+json", patch, NULL, NULL) < 0)
        log_warn("scheduler: out of memory for event %s", s->name);
}
