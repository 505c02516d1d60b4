/* See window.h. */
#include "controlplane/api/usage/window.h"

#include "lib/codec/time.h"

enum { WEEK_S = 7 * USAGE_DAY_S, FIRST_SUNDAY_S = 3 * USAGE_DAY_S };

static int64_t round_down(int64_t time_s, int64_t step_s)
{
    return time_s - (time_s % step_s + step_s) % step_s;
}

static bool read_name(struct str text, int64_t now_s, struct usage_window *w)
{
    const int64_t today = round_down(now_s, USAGE_DAY_S);
    const int64_t sunday = round_down(now_s - FIRST_SUNDAY_S, WEEK_S) + FIRST_SUNDAY_S;
    int64_t year;
    int month, day;
    time_civil_from_days(today / USAGE_DAY_S, &year, &month, &day);
    const struct {
        const char *name;
        int64_t start_s, end_s;
    } names[] = {
        {"today", today, w->end_s},
        {"yesterday", today - USAGE_DAY_S, today},
        {"week", sunday, w->end_s},
        {"lastweek", sunday - WEEK_S, sunday},
        {"month", today - (day - 1) * USAGE_DAY_S, w->end_s},
    };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        if (str_is(text, names[i].name)) {
            w->start_s = names[i].start_s;
            w->end_s = names[i].end_s;
            return true;
        }
    return false;
}

static bool read_duration(struct str text, struct usage_window *w)
{
    static const int64_t units_s[] = {USAGE_MINUTE_S, USAGE_HOUR_S, USAGE_DAY_S, WEEK_S};
    const ptrdiff_t unit = text.n ? str_find_byte(STR("mhdw"), text.p[text.n - 1]) : -1;
    uint64_t count;
    if (unit < 0 || str_to_u64(str_make(text.p, text.n - 1), &count) < 0 || count > UINT32_MAX)
        return false;
    w->start_s = w->end_s - (int64_t)count * units_s[unit];
    return true;
}

static bool read_time(struct str text, int64_t *ret_s)
{
    struct err err = {0};
    int64_t value;
    if (time_parse(text, &value, &err) == 0)
        value /= 1000000;
    else if (str_to_i64(text, &value) < 0 || value < 0)
        return false;
    *ret_s = value;
    return true;
}

static bool read_range(struct str text, struct usage_window *w)
{
    struct str start;
    return str_split(&text, str_find_byte(text, ',') < 0 ? '/' : ',', &start) && text.p &&
           read_time(start, &w->start_s) && read_time(text, &w->end_s);
}

static int64_t resolution_at(int64_t time_s, int64_t latest_s)
{
    return latest_s - time_s <= USAGE_DAY_S ? USAGE_MINUTE_S : USAGE_HOUR_S;
}

int usage_window_parse(struct str text, int64_t now_s, struct usage_window *ret_window,
                       struct err *err)
{
    const int64_t latest_s = round_down(now_s, USAGE_MINUTE_S) + USAGE_MINUTE_S;
    struct usage_window w = {.end_s = latest_s};
    if (!read_name(text, now_s, &w) && !read_duration(text, &w) && !read_range(text, &w))
        return err_set(err, E_BAD_REQUEST,
                       "window must be a duration like 30m, 24h or 7d; today, yesterday, week, "
                       "lastweek or month; or START/END in RFC 3339 or Unix seconds");
    if (w.end_s > latest_s)
        w.end_s = latest_s;
    if (w.start_s >= w.end_s)
        return err_set(err, E_BAD_REQUEST, "window must start in the past, and before its end");
    if (w.end_s - w.start_s > USAGE_DAYS * USAGE_DAY_S)
        return err_set(err, E_BAD_REQUEST, "window must be at most %d days long", USAGE_DAYS);
    w.step_s = resolution_at(w.start_s, latest_s);
    w.start_s = round_down(w.start_s, w.step_s);
    w.end_s = -round_down(-w.end_s, resolution_at(w.end_s, latest_s));
    *ret_window = w;
    return 0;
}

size_t usage_window_points(const struct usage_window *w)
{
    return (size_t)((w->end_s - w->start_s + w->step_s - 1) / w->step_s);
}
