/* See log_record.h. */
#include "kube/logs/log_record.h"

#include <inttypes.h>

#include "lib/base/str_buffer.h"
#include "lib/codec/time.h"

enum { SECOND_US = 1000000, LEVEL_MASK = 7, PRIORITY_MAX = 2047, NAME_MAX_BYTES = 16 };
static const int64_t seconds_max =
    INT64_C(100000000000); /* so that sums of times cannot overflow */

static const struct log_record unknown = {.uptime_us = -1, .sequence = -1};

static struct str skip(struct str s, size_t n)
{
    return str_make(s.p + n, s.n - n);
}

/* Takes the text before `end` off *rest, and `end` too. False if there is no `end`. */
static bool take(struct str *rest, char end, struct str *ret_field)
{
    ptrdiff_t at = str_find_byte(*rest, end);
    if (at < 0)
        return false;
    *ret_field = str_make(rest->p, (size_t)at);
    *rest = skip(*rest, (size_t)at + 1);
    return true;
}

static bool take_prefix(struct str *rest, const char *prefix)
{
    if (!str_starts(*rest, str_of(prefix)))
        return false;
    *rest = skip(*rest, strlen(prefix));
    return true;
}

static bool take_number(struct str *rest, char end, int64_t max, int64_t *ret_value)
{
    struct str field;
    return take(rest, end, &field) && str_to_i64(field, ret_value) == 0 && *ret_value >= 0 &&
           *ret_value <= max;
}

/* "   5.678901" */
static bool take_seconds(struct str *rest, char end, int64_t *ret_us)
{
    int64_t seconds, us;
    while (take_prefix(rest, " "))
        continue;
    if (!take_number(rest, '.', seconds_max, &seconds) ||
        !take_number(rest, end, SECOND_US - 1, &us))
        return false;
    *ret_us = seconds * SECOND_US + us;
    return true;
}

static bool take_priority(struct str *rest, char end, struct log_record *r)
{
    int64_t priority;
    if (!take_number(rest, end, PRIORITY_MAX, &priority))
        return false;
    r->priority = (unsigned)priority;
    return true;
}

static bool is_process_name(struct str name)
{
    for (size_t i = 0; i < name.n; i++)
        if (!(name.p[i] >= 'a' && name.p[i] <= 'z') && !(name.p[i] >= '0' && name.p[i] <= '9'))
            return false;
    return name.n > 0 && name.n <= NAME_MAX_BYTES && !str_is(name, "kernel");
}

/* "LEVEL NAME: message" */
static bool set_process_text(struct log_record *r, struct str text)
{
    struct str rest = text, level, name;
    if (!take(&rest, ' ', &level) || !take(&rest, ':', &name) || !take_prefix(&rest, " ") ||
        !is_process_name(name))
        return false;
    if (!str_is(level, "error") && !str_is(level, "warning") && !str_is(level, "info") &&
        !str_is(level, "debug"))
        return false;
    r->text = text;
    r->level = level;
    r->source = name;
    r->message = rest;
    return true;
}

/* The kernel gives its own facility, 0, to nothing that a process writes. */
static void set_kmsg_text(struct log_record *r, struct str text)
{
    static const char *const levels[] = {"error",   "error", "error", "error",
                                         "warning", "info",  "info",  "debug"};
    bool from_kernel = r->priority <= LEVEL_MASK;
    if (!from_kernel && set_process_text(r, text))
        return;
    r->text = r->message = text;
    r->level = str_of(levels[r->priority & LEVEL_MASK]);
    r->source = from_kernel ? STR("kernel") : STR(LOG_SOURCE_OTHER);
}

static bool parse_stored(struct str rest, struct log_record *r)
{
    struct str time;
    bool has_time = rest.n > 4 && rest.p[4] == '-';
    if (has_time && (!take(&rest, ' ', &time) || time_parse(time, &r->time_us, NULL) < 0))
        return false;
    if (!take_seconds(&rest, ' ', &r->uptime_us))
        return false;
    if (has_time &&
        (!take_prefix(&rest, "#") || !take_number(&rest, ' ', INT64_MAX - 1, &r->sequence)))
        return false;
    if (!take_prefix(&rest, "<") || !take_priority(&rest, '>', r) || !take_prefix(&rest, " "))
        return false;
    if (has_time || !set_process_text(r, rest))
        set_kmsg_text(r, rest);
    return true;
}

static bool parse_kmsg(struct str rest, struct log_record *r)
{
    struct str flags;
    if (!take_priority(&rest, ',', r) || !take_number(&rest, ',', INT64_MAX - 1, &r->sequence) ||
        !take_number(&rest, ',', seconds_max * SECOND_US, &r->uptime_us) ||
        !take(&rest, ';', &flags))
        return false;
    set_kmsg_text(r, rest);
    return true;
}

static bool parse_pstore(struct str rest, struct log_record *r)
{
    if (!take_prefix(&rest, "<") || !take_priority(&rest, '>', r) || !take_prefix(&rest, "[") ||
        !take_seconds(&rest, ']', &r->uptime_us) || !take_prefix(&rest, " "))
        return false;
    set_kmsg_text(r, rest);
    return true;
}

static bool parse_journald(struct str rest, struct log_record *r)
{
    struct str identifier;
    if (!take_seconds(&rest, ' ', &r->time_us) || !take(&rest, ' ', &identifier))
        return false;
    bool from_kernel = str_is(identifier, "kernel:");
    if (from_kernel || !set_process_text(r, rest)) {
        r->text = r->message = rest;
        r->source = from_kernel ? STR("kernel") : STR(LOG_SOURCE_OTHER);
    }
    return true;
}

/* Other programs may write to the same file, and their lines are not served. */
static bool parse_stderr(struct str rest, struct log_record *r)
{
    return set_process_text(r, rest);
}

bool log_record_parse(enum log_format format, struct str line, struct log_record *ret_record)
{
    static bool (*const parsers[LOG_FORMAT__COUNT])(struct str, struct log_record *) = {
        [LOG_FORMAT_STORED] = parse_stored, [LOG_FORMAT_KMSG] = parse_kmsg,
        [LOG_FORMAT_PSTORE] = parse_pstore, [LOG_FORMAT_JOURNALD] = parse_journald,
        [LOG_FORMAT_STDERR] = parse_stderr,
    };
    struct log_record r = unknown;
    if (!line.n || !parsers[format](line, &r))
        return false;
    *ret_record = r;
    return true;
}

void log_record_store(const struct log_record *r, struct buf *out)
{
    char time[TIME_TEXT];
    time_format_micro(r->time_us, time);
    buf_printf(out, "%s %" PRId64 ".%06" PRId64 " #%" PRId64 " <%u> " STR_FMT "\n", time,
               r->uptime_us / SECOND_US, r->uptime_us % SECOND_US, r->sequence, r->priority,
               STR_ARG(r->text));
}

void log_reader_init(struct log_reader *r, const struct boot_log *log)
{
    *r = (struct log_reader){.log = log, .last = unknown, .before_part = unknown};
}

/* A dump that ends before the stored log does is of a later boot, which has stored none. */
static bool is_of_later_boot(const struct boot_log_part *part, const struct log_record *before)
{
    struct log_record record = unknown;
    if (part->format != LOG_FORMAT_PSTORE)
        return false;
    for (struct str rest = part->text, line; rest.p && str_split(&rest, '\n', &line);)
        (void)!log_record_parse(LOG_FORMAT_PSTORE, line, &record);
    return record.uptime_us <= before->uptime_us;
}

static bool next_line(struct log_reader *r, struct str *ret_line)
{
    while (!r->rest.p || !str_split(&r->rest, '\n', ret_line)) {
        if (r->next_part == r->log->part_count)
            return false;
        const struct boot_log_part *part = &r->log->parts[r->next_part++];
        r->rest = part->text;
        r->before_part = r->last;
        if (is_of_later_boot(part, &r->last))
            r->before_part.uptime_us = -1;
    }
    return true;
}

/* The kernel's buffer has only the uptime. False: an earlier part had this message. */
static bool place(const struct log_reader *r, enum log_format format, struct log_record *record)
{
    const struct log_record *before = &r->before_part;
    if (record->sequence >= 0 && record->sequence <= r->last.sequence)
        return false;
    if (format == LOG_FORMAT_PSTORE) {
        if (before->time_us)
            record->time_us = before->time_us + (record->uptime_us - before->uptime_us);
        return record->uptime_us > before->uptime_us;
    }
    if (format == LOG_FORMAT_KMSG) {
        int64_t age_us = r->log->uptime_us - record->uptime_us;
        record->time_us = r->log->now_us - (age_us > 0 ? age_us : 0);
    }
    return true;
}

bool log_reader_next(struct log_reader *r, struct log_record *ret_record)
{
    struct log_record record;
    struct str line;
    if (r->has_after_gap) {
        r->has_after_gap = false;
        *ret_record = r->after_gap;
        return true;
    }
    while (next_line(r, &line)) {
        enum log_format format = r->log->parts[r->next_part - 1].format;
        if (!log_record_parse(format, line, &record) || !place(r, format, &record))
            continue;
        bool numbered = r->last.sequence >= 0 && record.sequence >= 0;
        int64_t lost = numbered ? record.sequence - r->last.sequence - 1 : 0;
        r->last = r->after_gap = record;
        r->has_after_gap = lost > 0;
        if (lost > 0) {
            str_shorten_format(r->gap_text, sizeof r->gap_text,
                               "warning journal: %" PRId64 " messages are missing here", lost);
            set_process_text(&record, str_of(r->gap_text));
        }
        *ret_record = record;
        return true;
    }
    return false;
}
