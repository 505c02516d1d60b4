/*
 * The weekly time window of an Upgrade: {days, start, end, timeZone}.
 *
 * It is open while the zone's clock shows a time from `start` until before `end`. An `end` that is
 * not after `start` is on the next day, and `days` are those on which it opens. So a window whose
 * start or end the clock skips in spring opens or closes with that step, which two cron schedules
 * would miss.
 */
#ifndef MAINTENANCE_WINDOW_H
#define MAINTENANCE_WINDOW_H

#include "lib/codec/cron.h"
#include "lib/codec/json.h"

struct maintenance_window {
    struct cron start; /* with the days and the zone */
    int length_minutes;
};

/* The zone lives in the arena. On failure, *ret_field is the member that is wrong. -E_INVALID, and
 * the errors of zone_find. */
int maintenance_window_parse(const struct json *spec, const struct zone_files *zones,
                             struct arena *a, struct maintenance_window *ret_window,
                             const char **ret_field, struct err *err) MUST_CHECK;
/* The first time from now_s on at which it is open, in Unix seconds. INT64_MAX: never. */
int64_t maintenance_window_next_s(const struct maintenance_window *w, int64_t now_s);

#endif
