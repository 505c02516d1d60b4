/*
 * The scheduler records events.k8s.io Events. As in client-go, a repeated one becomes a series: it
 * is written at the first repetition, and then at most every half hour, which keeps it from
 * expiring.
 */
#ifndef SCHED_EVENT_SERIES_H
#define SCHED_EVENT_SERIES_H

#include <stdint.h>

struct reports;
struct report_event;

/* Zero-initialized means that nothing was recorded yet. */
struct event_series {
    char *name; /* of the Event */
    int64_t count, written_ms;
};

/* Records a new event, which starts the series again. */
void event_series_start(struct event_series *s, struct reports *r, const struct report_event *e);
/* Counts the event of the series once more; without one, starts the series. */
void event_series_repeat(struct event_series *s, struct reports *r, const struct report_event *e);
void event_series_done(struct event_series *s);

#endif
