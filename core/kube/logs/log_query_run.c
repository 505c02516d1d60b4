/* Selects and formats the lines that a request asks for. See log_query.h. */
#include <inttypes.h>

#include "kube/cel/regex/regex.h"
#include "kube/logs/log_query.h"
#include "kube/logs/redact.h"
#include "lib/codec/time.h"
#include "lib/ipc/role.h"

enum { PATTERN_MAX_STEPS = 500 * 1000 * 1000, SECOND_US = 1000000 };

static bool name_selects(struct str name, struct str source)
{
    if (str_is(name, "all"))
        return true;
    if (str_is(name, "keelson"))
        return !str_is(source, "kernel");
    if (str_is(name, "kubelet"))
        return str_is(source, "node");
    return str_is(name, "front") ? str_starts(source, name) : str_eq(name, source);
}

/* The label of the source's lines, or an empty string if the query does not select it. */
static struct str selected_label(const struct log_query *q, struct str source)
{
    for (size_t i = 0; i < q->name_count; i++)
        if (name_selects(q->names[i], source))
            return str_is(q->names[i], "kubelet") ? q->names[i] : source;
    return STR("");
}

/* Escapes as the kernel does, so that no message can control the reader's terminal. */
static void put_escaped(struct buf *out, struct str text)
{
    for (size_t i = 0; i < text.n; i++) {
        unsigned char c = (unsigned char)text.p[i];
        if (c < ' ' || c > '~')
            buf_printf(out, "\\x%02x", c);
        else
            buf_putc(out, (char)c);
    }
}

static void put_time(struct buf *out, const struct log_record *r)
{
    char time[TIME_TEXT];
    if (r->time_us) {
        time_format_micro(r->time_us, time);
        buf_printf(out, "%s ", time);
    } else if (r->uptime_us >= 0) {
        buf_printf(out, "[%5" PRId64 ".%06" PRId64 "] ", r->uptime_us / SECOND_US,
                   r->uptime_us % SECOND_US);
    }
}

/* What the pattern sees. It is redacted first, or a pattern could probe for a secret. */
static struct str line_of(const struct log_record *r, struct buf *line)
{
    buf_clear(line);
    if (r->level.n)
        buf_printf(line, STR_FMT " ", STR_ARG(r->level));
    buf_printf(line, STR_FMT ": ", STR_ARG(r->source));
    redact_append(line, r->message);
    return buf_str(line);
}

static int put_matches(const struct log_query *q, const struct boot_log *log, struct buf *out,
                       struct err *err)
{
    CLEANUP_BUF struct buf line;
    struct log_reader reader;
    struct log_record r;
    uint64_t steps_left = PATTERN_MAX_STEPS;
    bool by_time = q->since_us != INT64_MIN || q->until_us != INT64_MAX;
    buf_init(&line, SIZE_MAX / 2); /* the log, which is in memory, bounds it */
    for (log_reader_init(&reader, log); log_reader_next(&reader, &r);) {
        struct regex_match match = {.found = true};
        r.source = selected_label(q, r.source);
        if (!r.source.n)
            continue;
        if (by_time && !r.time_us)
            return err_set(err, E_UNSUPPORTED,
                           "sinceTime and untilTime are not available: this log has no times");
        if (r.time_us < q->since_us || r.time_us > q->until_us)
            continue;
        struct str text = line_of(&r, &line);
        int rc = q->pattern ? regex_find(q->pattern, text, 0, true, steps_left, &match) : 0;
        if (rc == -E_NOMEM || line.failed)
            return err_set(err, E_NOMEM, "out of memory");
        if (rc < 0 || match.steps >= steps_left)
            return err_set(err, E_NOT_ACCEPTABLE, "pattern: too expensive; use a simpler one");
        steps_left -= match.steps;
        if (!match.found)
            continue;
        put_time(out, &r);
        put_escaped(out, text);
        buf_putc(out, '\n');
    }
    return 0;
}

/* Of the text from `start` on, keeps the last lines. */
static void keep_tail(struct buf *out, size_t start, int64_t lines)
{
    struct str all = buf_str(out);
    size_t from = all.n;
    for (; lines > 0 && from > start; lines--)
        for (from--; from > start && all.p[from - 1] != '\n';)
            from--;
    if (from == start)
        return;
    memmove(out->data + out->head + start, all.p + from, all.n - from);
    buf_truncate(out, start + all.n - from);
}

static void put_unknown_name(struct str name, struct buf *out)
{
    buf_printf(out, "log not found for " STR_FMT "; the logs are all, kernel, keelson, kubelet",
               STR_ARG(name));
    for (int id = ROLE_INIT; id < ROLE__COUNT; id++)
        buf_printf(out, ", %s", role_get((enum role_id)id)->name);
    buf_putc(out, '\n');
}

/* Notes what is asked for and not available. Returns how many of the names are known. */
static int put_notes(const struct log_query *q, const struct boot_log *log, struct buf *out,
                     struct err *err)
{
    bool kernel = selected_label(q, STR("kernel")).n > 0, processes = false;
    int known = 0;
    for (size_t i = 0; i < q->name_count; i++) {
        if (!log_query_name_known(q->names[i])) {
            put_unknown_name(q->names[i], out);
            continue;
        }
        known++;
        processes |= !str_is(q->names[i], "kernel");
    }
    if (known && (!kernel || log->kernel_missing) && (!processes || log->processes_missing))
        return err_set(err, E_UNSUPPORTED, "%s",
                       processes ? log->processes_missing : log->kernel_missing);
    if (kernel && log->kernel_missing)
        buf_printf(out, "-- %s --\n", log->kernel_missing);
    if (processes && log->processes_missing)
        buf_printf(out, "-- %s --\n", log->processes_missing);
    return known;
}

int log_query_run(const struct log_query *q, const struct boot_log *log, struct buf *out,
                  struct err *err)
{
    int known = put_notes(q, log, out, err);
    size_t start = buf_len(out);
    int rc = known > 0 ? put_matches(q, log, out, err) : known;
    if (rc < 0)
        return rc;
    if (q->tail_lines >= 0 && !out->failed)
        keep_tail(out, start, q->tail_lines);
    if (known && !q->is_file && buf_len(out) == start)
        buf_puts(out, "-- No entries --\n");
    if (out->failed)
        return err_set(err, E_TOO_LARGE, "the log exceeds %zu MiB, or memory ran out",
                       out->max_bytes >> 20);
    return 0;
}

static void put_file_link(struct buf *out, const char *name)
{
    buf_printf(out, "<a href=\"%s.log\">%s.log</a>\n", name, name);
}

void log_query_list(const struct boot_log *log, unsigned earlier_boots, struct buf *out)
{
    bool has_lines[ROLE__COUNT] = {0};
    struct log_reader reader;
    struct log_record r;
    for (log_reader_init(&reader, log); log_reader_next(&reader, &r);)
        for (int id = ROLE_INIT; id < ROLE__COUNT; id++)
            has_lines[id] |= str_is(r.source, role_get((enum role_id)id)->name);
    buf_puts(out, "<!doctype html>\n<pre>\n");
    put_file_link(out, "all");
    if (!log->kernel_missing)
        put_file_link(out, "kernel");
    if (!log->processes_missing)
        put_file_link(out, "keelson");
    for (int id = ROLE_INIT; id < ROLE__COUNT; id++)
        if (has_lines[id])
            put_file_link(out, role_get((enum role_id)id)->name);
    for (unsigned back = 1; back <= earlier_boots; back++)
        buf_printf(out, "<a href=\"boot-%u/\">boot-%u/</a>\n", back, back);
    buf_puts(out, "</pre>\n");
}
