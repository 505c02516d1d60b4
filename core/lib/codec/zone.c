/*
 * See zone.h. A zone is a list of moments at which its distance from UTC changes, and behind the last of
 * them a rule that repeats each year: the text at the file's end, in the form of POSIX's variable TZ.
 */
#include "lib/codec/zone.h"

#include "lib/codec/time.h"

enum { HEADER = 44, DAY_S = 86400, FIXED_HOURS_WEST = 12, FIXED_HOURS_EAST = 14, PART_MOST = 14 };

/* When summer time begins or ends: "M3.5.0/2", "J60", "59". */
struct day_rule {
    char form; /* 'M', 'J' (1 to 365, never 29 February) or '0' (0 to 365) */
    int month, week, day;
    int32_t time_s; /* of the local clock */
};

struct zone {
    const uint8_t *times; /* count of 8 bytes, big-endian, ascending */
    const uint8_t *types; /* count of 1 byte: which offset from then on */
    const uint8_t *offsets; /* of 6 bytes each, the first 4 are the offset; the first is that before all times */
    uint32_t count;
    bool ruled, summer;
    int32_t rule_offset, summer_offset;
    struct day_rule begin, end;
};

static int64_t read_be(const uint8_t *p, int bytes)
{
    uint64_t v = 0;
    for (int i = 0; i < bytes; i++)
        v = v << 8 | p[i];
    return bytes == 4 ? (int32_t)(uint32_t)v : (int64_t)v;
}

/* ---- the yearly rule ---- */

static bool take(struct str *s, char c)
{
    if (!s->n || s->p[0] != c)
        return false;
    *s = str_make(s->p + 1, s->n - 1);
    return true;
}

static bool number(struct str *s, int most, int *ret)
{
    int v = 0;
    size_t n = 0;
    for (; n < s->n && n < 4 && s->p[n] >= '0' && s->p[n] <= '9'; n++)
        v = v * 10 + (s->p[n] - '0');
    *s = str_make(s->p + n, s->n - n);
    *ret = v;
    return n > 0 && v <= most;
}

/* "[+-]hh[:mm[:ss]]" */
static bool clock_time(struct str *s, int32_t *ret)
{
    int hours, minutes = 0, seconds = 0;
    bool minus = take(s, '-');
    if (!minus)
        (void)take(s, '+');
    bool good = number(s, 167, &hours);
    if (good && take(s, ':'))
        good = number(s, 59, &minutes) && (!take(s, ':') || number(s, 59, &seconds));
    *ret = (hours * 3600 + minutes * 60 + seconds) * (minus ? -1 : 1);
    return good;
}

static bool abbreviation(struct str *s)
{
    size_t n = 0;
    if (take(s, '<')) {
        ptrdiff_t end = str_find_byte(*s, '>');
        *s = end < 0 ? *s : str_make(s->p + end + 1, s->n - (size_t)end - 1);
        return end > 0;
    }
    while (n < s->n && (s->p[n] | 0x20) >= 'a' && (s->p[n] | 0x20) <= 'z')
        n++;
    *s = str_make(s->p + n, s->n - n);
    return n >= 3;
}

static bool day_rule(struct str *s, struct day_rule *r)
{
    bool good;
    *r = (struct day_rule){.form = '0', .time_s = 2 * 3600};
    if (take(s, 'M')) {
        r->form = 'M';
        good = number(s, 12, &r->month) && take(s, '.') && number(s, 5, &r->week) && take(s, '.') &&
               number(s, 6, &r->day) && r->month && r->week;
    } else {
        r->form = take(s, 'J') ? 'J' : '0';
        good = number(s, 365, &r->day) && (r->form == '0' || r->day);
    }
    return good && (!take(s, '/') || clock_time(s, &r->time_s));
}

/* "CET-1CEST,M3.5.0,M10.5.0/3": offsets are west of UTC here. */
static bool yearly_rule(struct str s, struct zone *z)
{
    int32_t west;
    if (!abbreviation(&s) || !clock_time(&s, &west))
        return false;
    z->ruled = true;
    z->rule_offset = -west;
    if (!s.n)
        return true;
    z->summer = abbreviation(&s);
    z->summer_offset = z->rule_offset + 3600;
    if (z->summer && s.n && s.p[0] != ',') {
        z->summer = clock_time(&s, &west);
        z->summer_offset = -west;
    }
    return z->summer && take(&s, ',') && day_rule(&s, &z->begin) && take(&s, ',') && day_rule(&s, &z->end) && !s.n;
}

static int64_t moment(const struct day_rule *r, int64_t year, int32_t offset)
{
    int64_t days = time_days_from_civil(year, 1, 1);
    bool leap = time_days_from_civil(year + 1, 1, 1) - days == 366;
    if (r->form == 'M') {
        days = time_days_from_civil(year, r->month, 1);
        int64_t next = time_days_from_civil(year + (r->month == 12), r->month % 12 + 1, 1);
        int64_t weekday = ((days + 4) % 7 + 7) % 7;
        days += (r->day - weekday + 7) % 7 + (r->week - 1) * 7;
        while (days >= next)
            days -= 7;
    } else {
        days += r->form == 'J' ? r->day - 1 + (leap && r->day > 59) : r->day;
    }
    return days * DAY_S + r->time_s - offset;
}

static int32_t by_rule(const struct zone *z, int64_t time_s, int64_t *ret_until)
{
    int64_t year, before = INT64_MIN, until = INT64_MAX;
    int32_t offset = z->rule_offset;
    int month, day;
    *ret_until = INT64_MAX;
    if (!z->summer)
        return offset;
    time_civil_from_days(time_s / DAY_S - (time_s % DAY_S < 0), &year, &month, &day);
    for (int64_t y = year - 1; y <= year + 1; y++) {
        int64_t end = moment(&z->end, y, z->summer_offset), begin = moment(&z->begin, y, z->rule_offset);
        if (end <= time_s && end > before) {
            before = end;
            offset = z->rule_offset;
        }
        if (begin <= time_s && begin >= before) { /* at one moment with an end: summer goes on */
            before = begin;
            offset = z->summer_offset;
        }
        until = end > time_s && end < until ? end : until;
        until = begin > time_s && begin < until ? begin : until;
    }
    *ret_until = until;
    return offset;
}

/* ---- the file ---- */

struct counts {
    uint32_t utc, standard, leap, time, type, text;
};

static bool read_header(struct str file, struct counts *c)
{
    const uint8_t *p = (const uint8_t *)file.p;
    uint32_t *const to[] = {&c->utc, &c->standard, &c->leap, &c->time, &c->type, &c->text};
    if (file.n < HEADER || memcmp(p, "TZif", 4) != 0)
        return false;
    for (size_t i = 0; i < 6; i++) {
        *to[i] = (uint32_t)read_be(p + 20 + 4 * i, 4);
        if (*to[i] > ZONE_FILE_BYTES)
            return false;
    }
    return c->type > 0;
}

static size_t data_bytes(const struct counts *c, size_t time_bytes)
{
    return HEADER + c->time * (time_bytes + 1) + c->type * 6 + c->text + c->leap * (time_bytes + 4) + c->standard + c->utc;
}

static bool in_order(const struct zone *z, uint32_t types)
{
    for (uint32_t i = 0; i < z->count; i++)
        if (z->types[i] >= types || (i && read_be(z->times + 8 * i, 8) <= read_be(z->times + 8 * i - 8, 8)))
            return false;
    return true;
}

int zone_parse(struct arena *a, struct str file, const struct zone **ret_zone)
{
    struct counts c;
    if (!read_header(file, &c) || file.p[4] < '2' || file.n < data_bytes(&c, 4))
        return -E_SYNTAX;
    /* The first block has 32 bits a time, and is for readers of another age. */
    file = str_make(file.p + data_bytes(&c, 4), file.n - data_bytes(&c, 4));
    if (!read_header(file, &c) || file.n < data_bytes(&c, 8) + 2 || file.p[file.n - 1] != '\n')
        return -E_SYNTAX;
    struct str rule = str_make(file.p + data_bytes(&c, 8) + 1, file.n - data_bytes(&c, 8) - 2);
    struct zone *z = arena_zalloc(a, sizeof *z);
    struct str kept = arena_str(a, str_make(file.p + HEADER, data_bytes(&c, 8) - HEADER));
    if (!z || !kept.p)
        return -E_NOMEM;
    z->times = (const uint8_t *)kept.p;
    z->types = z->times + 8 * (size_t)c.time;
    z->offsets = z->types + c.time;
    z->count = c.time;
    if (!in_order(z, c.type) || (rule.n && !yearly_rule(rule, z)))
        return -E_SYNTAX;
    *ret_zone = z;
    return 0;
}

int32_t zone_offset(const struct zone *z, int64_t time_s, int64_t *ret_until_s)
{
    int64_t until = INT64_MAX;
    int32_t offset = 0;
    uint32_t low = 0, high = z ? z->count : 0; /* how many changes were before */
    while (low < high) {
        uint32_t middle = (low + high) / 2;
        if (read_be(z->times + 8 * (size_t)middle, 8) <= time_s)
            low = middle + 1;
        else
            high = middle;
    }
    if (z && low == z->count && z->ruled) {
        offset = by_rule(z, time_s, &until);
    } else if (z) {
        offset = (int32_t)read_be(z->offsets + 6 * (size_t)(low ? z->types[low - 1] : 0), 4);
        if (low < z->count)
            until = read_be(z->times + 8 * (size_t)low, 8);
    }
    if (ret_until_s)
        *ret_until_s = until;
    return offset;
}

/* ---- names: https://data.iana.org/time-zones/theory.html#naming ---- */

/* A component: letters, digits (of names from before the rule), '.', '-', '_', '+'. */
static bool part_is_good(struct str s)
{
    if (!s.n || s.n > PART_MOST || s.p[0] == '-' || s.p[0] == '.')
        return false;
    for (size_t i = 0; i < s.n; i++) {
        char c = s.p[i];
        bool letter = (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
        if (!letter && !(c >= '0' && c <= '9') && c != '.' && c != '-' && c != '_' && c != '+')
            return false;
    }
    return true;
}

static bool name_is_good(struct str name)
{
    struct str part;
    while (str_split(&name, '/', &part))
        if (!part_is_good(part))
            return false;
    return true;
}

/* Behind "Etc/GMT" the sign is turned round: GMT+3 lies west. */
static bool fixed_zone(struct str s, int32_t *ret)
{
    static const char *const utc[] = {"UTC", "UCT", "GMT", "GMT0", "GMT+0", "GMT-0", "Universal", "Zulu", "Greenwich"};
    struct str name = str_starts(s, STR("Etc/")) ? str_make(s.p + 4, s.n - 4) : s;
    uint64_t hours;
    *ret = 0;
    for (size_t i = 0; i < sizeof utc / sizeof utc[0]; i++)
        if (str_is(name, utc[i]))
            return true;
    if (name.p == s.p || !str_starts(name, STR("GMT")) || name.n < 5 || name.n > 6 ||
        (name.p[3] != '+' && name.p[3] != '-') || name.p[4] == '0' ||
        str_to_u64(str_make(name.p + 4, name.n - 4), &hours) < 0)
        return false;
    bool west = name.p[3] == '+';
    *ret = (int32_t)hours * (west ? -3600 : 3600);
    return hours <= (west ? FIXED_HOURS_WEST : FIXED_HOURS_EAST);
}

int zone_find(const struct zone_files *files, struct arena *a, struct str name, const struct zone **ret_zone,
              struct err *err)
{
    struct buf file CLEANUP_BUF;
    struct zone fixed = {.ruled = true};
    buf_init(&file, ZONE_FILE_BYTES);
    int rc = name_is_good(name) ? 0 : -E_NOT_FOUND;
    if (rc == 0 && fixed_zone(name, &fixed.rule_offset)) {
        struct zone *z = arena_alloc(a, sizeof *z);
        if (!z)
            return err_set(err, E_NOMEM, "out of memory");
        *z = fixed;
        *ret_zone = z;
        return 0;
    }
    if (rc == 0)
        rc = files && files->read ? files->read(files->ctx, name, &file) : -E_UNSUPPORTED;
    if (rc == 0 && file.failed)
        rc = -E_NOT_FOUND; /* no rules are as long as that */
    if (rc == 0)
        rc = zone_parse(a, buf_str(&file), ret_zone);
    if (rc == -E_NOMEM)
        return err_set(err, E_NOMEM, "out of memory");
    if (rc == -E_UNSUPPORTED)
        return err_set(err, E_UNSUPPORTED,
                       "time zone " STR_FMT " is not installed on this node: install the package tzdata",
                       STR_ARG(name));
    return rc < 0 ? err_set(err, E_INVALID, "unknown time zone " STR_FMT, STR_ARG(name)) : 0;
}
