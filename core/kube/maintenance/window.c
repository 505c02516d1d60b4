/* See window.h. */
#include "kube/maintenance/window.h"

#include <strings.h>

enum { WEEK_DAYS = 7, DAY_MINUTES = 24 * 60, EPOCH_WEEKDAY = 4, SECOND_US = 1000000 };

static int parse_time(struct str text, struct arena *a, struct cron *ret_time, struct err *err)
{
    text = text.n ? text : STR("00:00");
    if (text.n != 5 || text.p[2] != ':' || cron_parse_daily(text, NULL, a, ret_time, NULL) < 0)
        return err_set(err, E_INVALID, "must be a time of day as HH:MM, from 00:00 to 23:59");
    return 0;
}

static int minute_of(const struct cron *time)
{
    return __builtin_ctzll(time->hour) * 60 + __builtin_ctzll(time->minute);
}

/* As a bit of cron's weekday; 0 if it names none. */
static uint64_t parse_day(struct str text)
{
    static const char names[WEEK_DAYS][10] = {"sunday",   "monday", "tuesday", "wednesday",
                                              "thursday", "friday", "saturday"};
    for (int day = 0; day < WEEK_DAYS; day++)
        if (text.n >= 2 && text.n <= strlen(names[day]) && !strncasecmp(text.p, names[day], text.n))
            return UINT64_C(1) << day;
    return 0;
}

int maintenance_window_parse(const struct json *spec, const struct zone_files *zones,
                             struct arena *a, struct maintenance_window *ret_window,
                             const char **ret_field, struct err *err)
{
    const struct str zone = json_path_str(spec, "timeZone");
    struct cron start = {0}, end = {0};
    uint64_t days = 0;
    int rc;
    *ret_field = "start";
    if ((rc = parse_time(json_path_str(spec, "start"), a, &start, err)) < 0)
        return rc;
    *ret_field = "end";
    if ((rc = parse_time(json_path_str(spec, "end"), a, &end, err)) < 0)
        return rc;
    *ret_field = "timeZone";
    if (zone.n && (rc = zone_find(zones, a, zone, &start.zone, err)) < 0)
        return rc;
    *ret_field = "days";
    for (const struct json *d = json_first(json_get(spec, "days")); d; d = d->next) {
        const uint64_t day = parse_day(json_str(d));
        if (!day)
            return err_set(err, E_INVALID, "must be days of the week, such as Sat or Saturday");
        days |= day;
    }
    start.weekday = days ? days : start.weekday;
    const int length = minute_of(&end) - minute_of(&start);
    *ret_window = (struct maintenance_window){start, length > 0 ? length : length + DAY_MINUTES};
    return 0;
}

static bool is_open(const struct maintenance_window *w, int64_t local_s)
{
    /* A week is added so that it is positive. */
    const int64_t minutes = local_s / 60 - minute_of(&w->start) + (int64_t)WEEK_DAYS * DAY_MINUTES;
    const int64_t weekday = (minutes / DAY_MINUTES + EPOCH_WEEKDAY) % WEEK_DAYS;
    return (w->start.weekday >> weekday & 1) && minutes % DAY_MINUTES < w->length_minutes;
}

int64_t maintenance_window_next_s(const struct maintenance_window *w, int64_t now_s)
{
    int64_t at_s = now_s, step_s, start_us;
    while (!is_open(w, at_s + zone_offset(w->start.zone, at_s, &step_s))) {
        if (cron_next(&w->start, at_s * SECOND_US, NULL, &start_us) < 0)
            return INT64_MAX;
        at_s = start_us / SECOND_US < step_s ? start_us / SECOND_US : step_s;
    }
    return at_s;
}
