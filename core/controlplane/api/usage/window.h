/* The time window of a query for usage history or costs. All times are Unix seconds, in UTC. */
#ifndef API_USAGE_WINDOW_H
#define API_USAGE_WINDOW_H

#include "lib/base/str.h"

enum { USAGE_MINUTE_S = 60, USAGE_HOUR_S = 3600, USAGE_DAY_S = 86400 };
enum { USAGE_DAYS = 31 }; /* of history, so that every calendar month fits */
enum { USAGE_POINTS_MAX = USAGE_DAY_S / USAGE_MINUTE_S };

struct usage_window {
    int64_t start_s, end_s; /* the end is excluded */
    int64_t step_s;         /* a minute if it starts within the last 24 hours, else an hour */
};

/* text: a duration up to now (30m, 24h, 7d, 2w), today, yesterday, week (from Sunday), lastweek,
 * month, or two times (RFC 3339 or Unix seconds) with '/' or ',' between. Both ends are rounded
 * outward to the resolution that history has there; the end is at most that of the current minute.
 * -E_BAD_REQUEST. */
int usage_window_parse(struct str text, int64_t now_s, struct usage_window *ret_window,
                       struct err *err) MUST_CHECK;
size_t usage_window_points(const struct usage_window *w); /* 1 to USAGE_POINTS_MAX */

#endif
