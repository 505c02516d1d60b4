/* Parses and validates requests. See log_query.h. */
#include "kube/logs/log_query.h"

#include <ctype.h>
#include <inttypes.h>

#include "kube/cel/regex/regex.h"
#include "lib/codec/time.h"
#include "lib/ipc/role.h"
#include "lib/net/url.h"

enum { NAME_MAX_BYTES = 256, QUOTED_MAX_BYTES = 80 };

#define QUOTE(s) (int)((s).n < QUOTED_MAX_BYTES ? (s).n : QUOTED_MAX_BYTES), (s).p

struct parameters {
    struct str since, until, tail, boot, pattern; /* the first value of each */
    struct str file;
    size_t queries, names, files;
};

bool log_query_name_known(struct str name)
{
    static const char *const groups[] = {"all", "kernel", "keelson", "kubelet", LOG_SOURCE_OTHER};
    for (size_t i = 0; i < sizeof groups / sizeof groups[0]; i++)
        if (str_is(name, groups[i]))
            return true;
    for (int id = ROLE_INIT; id < ROLE__COUNT; id++)
        if (str_is(name, role_get((enum role_id)id)->name))
            return true;
    return false;
}

struct log_query log_query_all(int64_t boot)
{
    return (struct log_query){.names = {STR("all")},
                              .name_count = 1,
                              .is_file = true,
                              .boot = boot,
                              .since_us = INT64_MIN,
                              .until_us = INT64_MAX,
                              .tail_lines = -1};
}

static void add_query(struct parameters *p, struct log_query *q, struct str value)
{
    p->queries++;
    if (str_find_byte(value, '/') >= 0 || str_find_byte(value, '\\') >= 0) {
        p->file = value;
        p->files++;
    } else if (str_trim(value).n && p->names++ < LOG_QUERY_NAMES_MAX) {
        q->names[q->name_count++] = value;
    }
}

static int read_parameters(struct arena *a, struct str query, struct parameters *p,
                           struct log_query *q, struct err *err)
{
    const struct {
        const char *name;
        struct str *value;
    } options[] = {{"sinceTime", &p->since},
                   {"untilTime", &p->until},
                   {"tailLines", &p->tail},
                   {"boot", &p->boot},
                   {"pattern", &p->pattern}};
    struct url_query all;
    const int rc = url_query_parse(a, query, &all, err);
    if (rc < 0)
        return rc == -E_NOMEM ? rc : err_set(err, E_BAD_REQUEST, "too many query parameters");
    if (all.dropped)
        return err_set(err, E_BAD_REQUEST, URL_QUERY_DROPPED);
    for (size_t at = 0; at < all.count; at++) {
        const struct str name = all.params[at].name, value = all.params[at].value;
        if (str_find_byte(value, 0) >= 0)
            return err_set(err, E_BAD_REQUEST, "the URL's query has an invalid escape");
        if (str_is(name, "query"))
            add_query(p, q, value);
        for (size_t i = 0; i < sizeof options / sizeof options[0]; i++)
            if (str_is(name, options[i].name) && !options[i].value->p)
                *options[i].value = value;
    }
    if (p->queries && !p->names && !p->files)
        return err_set(err, E_BAD_REQUEST, "query: Invalid value: \"\": query cannot be empty");
    return 0;
}

static int read_time(const char *name, struct str text, int64_t *us, struct err *err)
{
    if (!text.n || time_parse(text, us, NULL) == 0)
        return 0;
    return err_set(err, E_BAD_REQUEST,
                   "%s: Invalid value: \"" STR_FMT
                   "\": invalid time format; expected one like 2026-01-02T15:04:05Z",
                   name, QUOTE(text));
}

static int read_integer(const char *name, struct str text, int64_t *value, struct err *err)
{
    if (!text.n || str_to_i64(text, value) == 0)
        return 0;
    return err_set(err, E_BAD_REQUEST, "%s: Invalid value: \"" STR_FMT "\": must be an integer",
                   name, QUOTE(text));
}

static int check_names(const struct parameters *p, const struct log_query *q, struct err *err)
{
    for (size_t i = 0; i < q->name_count; i++) {
        struct str name = q->names[i];
        bool safe = true;
        for (size_t at = 0; at < name.n; at++)
            safe &= isalnum((unsigned char)name.p[at]) || strchr("-_@.:", name.p[at]);
        if (!safe || name.n > NAME_MAX_BYTES)
            return err_set(
                err, E_NOT_ACCEPTABLE, "query: Invalid value: \"" STR_FMT "\": %s", QUOTE(name),
                safe ? "must be at most 256 characters" : "input contains unsupported characters");
    }
    if (p->names > LOG_QUERY_NAMES_MAX)
        return err_set(err, E_NOT_ACCEPTABLE, "query: Too many: %zu: must have at most %d items",
                       p->names, LOG_QUERY_NAMES_MAX);
    return 0;
}

static int check_combination(const struct parameters *p, bool has_options, struct err *err)
{
    const char *conflict = NULL;
    if (!p->names && !p->files)
        return err_set(err, E_NOT_ACCEPTABLE,
                       "query: Required value: cannot be empty with options");
    if (p->files && p->names)
        conflict = "cannot specify a file and service";
    else if (p->files > 1)
        conflict = "cannot specify more than one file";
    else if (p->files && has_options)
        conflict = "cannot specify file with options";
    return conflict ? err_set(err, E_NOT_ACCEPTABLE, "query: Invalid value: \"" STR_FMT "\": %s",
                              QUOTE(p->file), conflict)
                    : 0;
}

static int check_ranges(const struct parameters *p, const struct log_query *q, struct err *err)
{
    if (q->since_us > q->until_us)
        return err_set(err, E_NOT_ACCEPTABLE,
                       "untilTime: Invalid value: \"" STR_FMT "\": must be after `sinceTime`",
                       QUOTE(p->until));
    if (q->boot > 0)
        return err_set(err, E_NOT_ACCEPTABLE,
                       "boot: Invalid value: %" PRId64 ": must be less than 1", q->boot);
    if (p->tail.n && (q->tail_lines < 0 || q->tail_lines > LOG_QUERY_TAIL_MAX))
        return err_set(err, E_NOT_ACCEPTABLE,
                       "tailLines: Invalid value: %" PRId64 ": must be between 0 and %d, inclusive",
                       q->tail_lines, LOG_QUERY_TAIL_MAX);
    return 0;
}

/* As in journalctl, a pattern without upper-case letters ignores case. */
static int compile(struct arena *a, struct str pattern, struct regex **ret_regex, struct err *err)
{
    struct err why = {0};
    bool has_upper = false;
    for (size_t i = 0; i < pattern.n; i++)
        has_upper |= isupper((unsigned char)pattern.p[i]) != 0;
    int rc = pattern.n > LOG_QUERY_PATTERN_MAX_BYTES
                 ? err_set(&why, E_LIMIT, "must be at most %d bytes", LOG_QUERY_PATTERN_MAX_BYTES)
                 : regex_compile(a, pattern, ret_regex, &why);
    if (rc == 0 && !has_upper) {
        const char *folded = arena_printf(a, "(?i)" STR_FMT, STR_ARG(pattern));
        rc = folded ? regex_compile(a, str_of(folded), ret_regex, &why) : -E_NOMEM;
    }
    if (rc == 0)
        return 0;
    return err_set(err, E_NOT_ACCEPTABLE, "pattern: Invalid value: \"" STR_FMT "\": %s",
                   QUOTE(pattern), why.code ? why.text : "too large");
}

/* "/", "/NAME.log", "/boot-N/", "/boot-N/NAME.log" */
static int read_path(struct str path, struct log_query *q, struct err *err)
{
    static const struct str directory = {"boot-", 5}, suffix = {".log", 4};
    struct str rest = path, part;
    while (rest.n && str_split(&rest, '/', &part)) {
        int64_t back;
        if (!part.n)
            continue;
        if (!q->boot && !q->is_file && str_starts(part, directory) &&
            str_to_i64(str_make(part.p + directory.n, part.n - directory.n), &back) == 0 &&
            back > 0) {
            q->boot = -back;
        } else if (!q->is_file && str_ends(part, suffix) &&
                   log_query_name_known(str_make(part.p, part.n - suffix.n))) {
            q->names[q->name_count++] = str_make(part.p, part.n - suffix.n);
            q->is_file = true;
        } else {
            return err_set(err, E_NOT_FOUND,
                           "there is no log file \"" STR_FMT "\"; /logs/ lists the files",
                           QUOTE(path));
        }
    }
    return 0;
}

static int validate(struct arena *a, struct str path, const struct parameters *p,
                    struct log_query *q, struct err *err)
{
    bool has_options = p->since.n || p->until.n || p->tail.n || p->boot.n || p->pattern.n;
    if (!p->queries && !has_options)
        return read_path(path, q, err);
    if (path.n && !str_is(path, "/"))
        return err_set(err, E_NOT_ACCEPTABLE, "path not allowed in query mode");
    int rc = check_names(p, q, err);
    if (rc == 0)
        rc = check_combination(p, has_options, err);
    if (rc == 0)
        rc = check_ranges(p, q, err);
    if (rc == 0 && p->pattern.n)
        rc = compile(a, p->pattern, &q->pattern, err);
    if (rc == 0 && p->files && read_path(p->file, q, err) < 0)
        rc = err_set(err, E_NOT_ACCEPTABLE,
                     "query: Invalid value: \"" STR_FMT "\": no such file; /logs/ lists the files",
                     QUOTE(p->file));
    return rc;
}

int log_query_parse(struct arena *a, struct str path, struct str query, struct log_query *ret_query,
                    struct err *err)
{
    struct log_query q = {.since_us = INT64_MIN, .until_us = INT64_MAX, .tail_lines = -1};
    struct parameters p = {0};
    int rc = read_parameters(a, query, &p, &q, err);
    if (rc == 0)
        rc = read_time("sinceTime", p.since, &q.since_us, err);
    if (rc == 0)
        rc = read_time("untilTime", p.until, &q.until_us, err);
    if (rc == 0)
        rc = read_integer("boot", p.boot, &q.boot, err);
    if (rc == 0)
        rc = read_integer("tailLines", p.tail, &q.tail_lines, err);
    if (rc == 0)
        rc = validate(a, path, &p, &q, err);
    if (rc == 0)
        *ret_query = q;
    return rc;
}
