/* See cron.h. A field becomes a set of bits; the next time is sought day by day. */
#include "lib/codec/cron.h"

#include <string.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

#define STAR (UINT64_C(1) << 63)

enum { FIELDS = 5, DAY_S = 86400, YEARS_AHEAD = 5 };

struct bounds {
    uint32_t min, max;
    const char *names; /* three letters each, the first one for min; or NULL */
};

static const struct bounds bounds[FIELDS] = {
    {0, 59, NULL},
    {0, 23, NULL},
    {1, 31, NULL},
    {1, 12, "janfebmaraprmayjunjulaugsepoctnovdec"},
    {0, 6, "sunmontuewedthufrisat"},
};

static int read_int(struct str s, uint64_t *ret, struct err *err)
{
    bool negative = s.n && s.p[0] == '-', sign = s.n && (negative || s.p[0] == '+');
    struct str rest = sign ? str_make(s.p + 1, s.n - 1) : s;
    uint64_t v = 0;
    bool over = false;
    for (size_t i = 0; i < rest.n; i++) {
        if (rest.p[i] < '0' || rest.p[i] > '9')
            return err_set(err, E_INVALID,
                           "failed to parse int from " STR_FMT ": strconv.Atoi: parsing \"" STR_FMT
                           "\": invalid syntax",
                           STR_ARG(s), STR_ARG(s));
        over = over || v > (INT64_MAX - 9) / 10;
        v = over ? v : v * 10 + (uint64_t)(rest.p[i] - '0');
    }
    if (!rest.n || over)
        return err_set(err, E_INVALID,
                       "failed to parse int from " STR_FMT ": strconv.Atoi: parsing \"" STR_FMT
                       "\": %s",
                       STR_ARG(s), STR_ARG(s), over ? "value out of range" : "invalid syntax");
    if (negative && v)
        return err_set(err, E_INVALID, "negative number (-%llu) not allowed: " STR_FMT,
                       (unsigned long long)v, STR_ARG(s));
    *ret = v;
    return 0;
}

static int read_value(struct str s, const struct bounds *b, uint64_t *ret, struct err *err)
{
    for (uint32_t i = 0; b->names && s.n == 3 && b->min + i <= b->max; i++) {
        const char *name = b->names + (size_t)i * 3;
        if ((s.p[0] | 0x20) == name[0] && (s.p[1] | 0x20) == name[1] &&
            (s.p[2] | 0x20) == name[2]) {
            *ret = b->min + i;
            return 0;
        }
    }
    return read_int(s, ret, err);
}

static unsigned count_byte(struct str s, char c)
{
    unsigned n = 0;
    for (size_t i = 0; i < s.n; i++)
        n += s.p[i] == c;
    return n;
}

/* "LOW-HIGH" */
static int read_ends(struct str whole, struct str part, const struct bounds *b, uint64_t *low,
                     uint64_t *high, struct err *err)
{
    struct str rest = part, first, last;
    unsigned hyphens = count_byte(part, '-');
    if (!str_split(&rest, '-', &first))
        first = part;
    int rc = read_value(first, b, low, err);
    if (rc < 0)
        return rc;
    if (hyphens > 1)
        return err_set(err, E_INVALID, "too many hyphens: " STR_FMT, STR_ARG(whole));
    *high = *low;
    last = str_make(part.p + first.n + 1, hyphens ? part.n - first.n - 1 : 0);
    return hyphens ? read_value(last, b, high, err) : 0;
}

static int check_range(struct str s, const struct bounds *b, uint64_t low, uint64_t high,
                       uint64_t step, struct err *err)
{
    unsigned long long l = low, h = high;
    if (low < b->min)
        return err_set(err, E_INVALID, "beginning of range (%llu) below minimum (%u): " STR_FMT, l,
                       b->min, STR_ARG(s));
    if (high > b->max)
        return err_set(err, E_INVALID, "end of range (%llu) above maximum (%u): " STR_FMT, h,
                       b->max, STR_ARG(s));
    if (low > high)
        return err_set(err, E_INVALID,
                       "beginning of range (%llu) beyond end of range (%llu): " STR_FMT, l, h,
                       STR_ARG(s));
    if (step == 0)
        return err_set(err, E_INVALID, "step of range should be a positive number: " STR_FMT,
                       STR_ARG(s));
    return 0;
}

/* "*", "5", "1-5", each with "/2" */
static int read_range(struct str s, const struct bounds *b, uint64_t *bits, struct err *err)
{
    unsigned slashes = count_byte(s, '/');
    ptrdiff_t slash = str_find_byte(s, '/');
    struct str ends = slashes ? str_make(s.p, (size_t)slash) : s;
    uint64_t low = b->min, high = b->max, step = 1, star = 0;
    ptrdiff_t hyphen = str_find_byte(ends, '-');
    struct str first = hyphen >= 0 ? str_make(ends.p, (size_t)hyphen) : ends;
    int rc = 0;
    if (str_is(first, "*") || str_is(first, "?"))
        star = STAR;
    else
        rc = read_ends(s, ends, b, &low, &high, err);
    if (rc == 0 && slashes > 1)
        rc = err_set(err, E_INVALID, "too many slashes: " STR_FMT, STR_ARG(s));
    if (rc == 0 && slashes) {
        rc = read_int(str_make(s.p + slash + 1, s.n - (size_t)slash - 1), &step, err);
        if (hyphen < 0)
            high = b->max;
        if (step > 1)
            star = 0;
    }
    if (rc == 0)
        rc = check_range(s, b, low, high, step, err);
    if (rc < 0)
        return rc;
    for (uint64_t i = low; i <= high; i += step)
        *bits |= UINT64_C(1) << i;
    *bits |= star;
    return 0;
}

static int read_field(struct str s, const struct bounds *b, uint64_t *ret, struct err *err)
{
    struct str part;
    *ret = 0;
    while (str_split(&s, ',', &part)) {
        int rc = part.n ? read_range(part, b, ret, err) : 0;
        if (rc < 0)
            return rc;
    }
    return 0;
}

static bool next_word(struct str *rest, struct str *ret)
{
    while (rest->n && (rest->p[0] == ' ' || (rest->p[0] >= '\t' && rest->p[0] <= '\r')))
        *rest = str_make(rest->p + 1, rest->n - 1);
    size_t n = 0;
    while (n < rest->n && rest->p[n] != ' ' && !(rest->p[n] >= '\t' && rest->p[n] <= '\r'))
        n++;
    *ret = str_make(rest->p, n);
    *rest = str_make(rest->p + n, rest->n - n);
    return n > 0;
}

static int read_fields(struct str text, struct cron *c, struct err *err)
{
    uint64_t *const to[FIELDS] = {&c->minute, &c->hour, &c->day, &c->month, &c->weekday};
    struct str words[FIELDS], rest = text, word;
    unsigned count = 0;
    char all[160] = "";
    for (; next_word(&rest, &word); count++) {
        if (count < FIELDS)
            words[count] = word;
        str_shorten_append(all, sizeof all, "%s" STR_FMT, count ? " " : "", STR_ARG(word));
    }
    if (count != FIELDS)
        return err_set(err, E_INVALID, "expected exactly %d fields, found %u: [%s]", FIELDS, count,
                       all);
    for (size_t i = 0; i < FIELDS; i++) {
        int rc = read_field(words[i], &bounds[i], to[i], err);
        if (rc < 0)
            return rc;
    }
    return 0;
}

static int read_every(struct str text, struct str duration, struct cron *c, struct err *err)
{
    struct err why = {0};
    int64_t ns;
    if (duration_parse(duration, &ns, &why) < 0)
        return err_set(err, E_INVALID, "failed to parse duration " STR_FMT ": %s", STR_ARG(text),
                       why.text);
    c->every_s = ns / 1000000000 > 1 ? ns / 1000000000 : 1;
    return 0;
}

static int read_descriptor(struct str s, struct cron *c, struct err *err)
{
    static const struct {
        const char *name, *fields;
    } table[] = {
        {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"},
        {"@weekly", "0 0 * * 0"}, {"@daily", "0 0 * * *"},    {"@midnight", "0 0 * * *"},
        {"@hourly", "0 * * * *"},
    };
    for (size_t i = 0; i < sizeof table / sizeof table[0]; i++)
        if (str_is(s, table[i].name))
            return read_fields(str_of(table[i].fields), c, err);
    if (str_starts(s, STR("@every ")))
        return read_every(s, str_make(s.p + 7, s.n - 7), c, err);
    return err_set(err, E_INVALID, "unrecognized descriptor: " STR_FMT, STR_ARG(s));
}

/* "TZ=Etc/UTC 0 4 * * *" */
static int read_zone(struct str *text, const struct zone_files *files, struct arena *a, struct cron *c, struct err *err)
{
    struct err why = {0};
    if (!str_starts(*text, STR("TZ=")) && !str_starts(*text, STR("CRON_TZ=")))
        return 0;
    size_t from = (size_t)str_find_byte(*text, '=') + 1;
    ptrdiff_t space = str_find_byte(*text, ' ');
    size_t to = space < 0 ? text->n : (size_t)space;
    struct str name = str_make(text->p + from, to > from ? to - from : 0);
    int rc = zone_find(files, a, name.n ? name : STR("UTC"), &c->zone, &why);
    if (rc < 0)
        return err_set(err, -rc, "provided bad location " STR_FMT ": %s", STR_ARG(name), why.text);
    *text = str_trim(str_make(text->p + to, text->n - to));
    return 0;
}

int cron_parse(struct str text, const struct zone_files *files, struct arena *a, struct cron *ret, struct err *err)
{
    struct cron c = {0};
    if (!text.n)
        return err_set(err, E_INVALID, "empty spec string");
    int rc = read_zone(&text, files, a, &c, err);
    if (rc == 0)
        rc = text.n && text.p[0] == '@' ? read_descriptor(text, &c, err)
                                        : read_fields(text, &c, err);
    if (rc == 0)
        *ret = c;
    return rc;
}

int cron_parse_daily(struct str text, const struct zone_files *files, struct arena *a, struct cron *ret, struct err *err)
{
    struct cron c = {0};
    struct str minutes = text, hours;
    uint64_t hour, minute;
    bool daily = text.n == 5 && str_split(&minutes, ':', &hours) && hours.n == 2 && str_to_u64(hours, &hour) == 0 &&
                 str_to_u64(minutes, &minute) == 0 && hour < 24 && minute < 60;
    if (!daily)
        return cron_parse(text, files, a, ret, err);
    int rc = read_fields(STR("0 0 * * *"), &c, err);
    c.hour = UINT64_C(1) << hour;
    c.minute = UINT64_C(1) << minute;
    *ret = rc == 0 ? c : *ret;
    return rc;
}

static int64_t floor_div(int64_t a, int64_t b)
{
    return a / b - (a % b < 0);
}

static bool day_matches(const struct cron *c, int64_t days, int month, int day)
{
    int64_t weekday = (days + 4) - 7 * floor_div(days + 4, 7); /* 1970-01-01 was a Thursday */
    bool by_day = c->day >> day & 1, by_weekday = c->weekday >> weekday & 1;
    if (!(c->month >> month & 1))
        return false;
    return (c->day | c->weekday) & STAR ? by_day && by_weekday : by_day || by_weekday;
}

/* The first minute of a day at or behind `from` minutes; -1: none. */
static int minute_of_day(const struct cron *c, int from)
{
    for (int m = from; m < DAY_S / 60; m++)
        if ((c->hour >> (m / 60) & 1) && (c->minute >> (m % 60) & 1))
            return m;
    return -1;
}

/* The first time after a given one, and before another, with the clock a fixed distance from UTC; seconds. */
static int next_between(const struct cron *c, int64_t after_s, int64_t until_s, int64_t offset, int64_t *ret_s)
{
    int64_t local = floor_div(after_s + offset, 60) + 1, year; /* in minutes: the next whole one */
    int64_t days = floor_div(local, DAY_S / 60);
    int from = (int)(local - days * (DAY_S / 60)), month, day;
    for (; days * DAY_S - offset < until_s; days++, from = 0) {
        time_civil_from_days(days, &year, &month, &day);
        int minute = day_matches(c, days, month, day) ? minute_of_day(c, from) : -1;
        if (minute < 0)
            continue;
        *ret_s = days * DAY_S + (int64_t)minute * 60 - offset;
        return *ret_s < until_s ? 0 : -E_NOT_FOUND;
    }
    return -E_NOT_FOUND;
}

int cron_next(const struct cron *c, int64_t after_us, const struct zone *zone, int64_t *ret_us)
{
    int64_t after_s = floor_div(after_us, 1000000), year, limit, until, next = after_s + c->every_s;
    int month, day;
    if (c->every_s)
        return __builtin_mul_overflow(next, INT64_C(1000000), ret_us) ? -E_NOT_FOUND : 0;
    zone = c->zone ? c->zone : zone;
    time_civil_from_days(floor_div(after_s, DAY_S), &year, &month, &day);
    limit = time_days_from_civil(year + YEARS_AHEAD + 1, 1, 1) * DAY_S;
    /* From one change of the clock to the next. */
    for (; after_s < limit; after_s = until - 1) {
        int32_t offset = zone_offset(zone, after_s + 1, &until);
        until = until < limit ? until : limit;
        if (next_between(c, after_s, until, offset, &next) == 0)
            return __builtin_mul_overflow(next, INT64_C(1000000), ret_us) ? -E_NOT_FOUND : 0;
        if (until == limit)
            break;
    }
    return -E_NOT_FOUND;
}

/* Up to the last time the next one is not after now; from it on it is: so it is found by halves. */
int cron_last(const struct cron *c, int64_t after_us, int64_t now_us, const struct zone *zone, int64_t *ret_us)
{
    int64_t low = floor_div(after_us, 1000000), high = floor_div(now_us, 1000000), next;
    if (c->every_s) {
        int64_t times = high > low ? (high - low) / c->every_s : 0;
        *ret_us = times ? (low + times * c->every_s) * 1000000 : *ret_us;
        return times ? 0 : -E_NOT_FOUND;
    }
    if (cron_next(c, after_us, zone, &next) < 0 || next > now_us)
        return -E_NOT_FOUND;
    while (high - low > 1) {
        int64_t middle = low + (high - low) / 2;
        if (cron_next(c, middle * 1000000, zone, &next) == 0 && next <= now_us)
            low = middle;
        else
            high = middle;
    }
    return cron_next(c, low * 1000000, zone, ret_us);
}
