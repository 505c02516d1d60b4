/* The command `events`: cgroup statistics under runc's field names, one JSON line per report. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "lib/codec/json_format.h"
#include "lib/codec/time.h"
#include "node/oci/cli_int.h"

enum { REPORT_BYTES = 4 * 1024 * 1024, NS_PER_US = 1000, NS_PER_MS = 1000000 };

struct sample {
    struct arena a;
    const struct standalone *c;
    struct json *data;
};

/* Of lines "key value", or words "key=value"; NULL is the whole text. -1: none, or "max". */
static int64_t value_in(struct str text, char between, char sign, const char *key)
{
    struct str pair, name;
    int64_t value;
    while (str_split(&text, between, &pair))
        if (!key || (str_split(&pair, sign, &name) && str_is(name, key)))
            return str_to_i64(pair, &value) == 0 ? value : -1;
    return -1;
}

static int64_t statistic(struct sample *s, const char *file, const char *key)
{
    return value_in(standalone_cgroup_file(s->c, &s->a, file), '\n', ' ', key);
}

static void put(struct sample *s, const char *path, int64_t value)
{
    if (value >= 0)
        json_set_path(&s->a, s->data, path, json_new_i64(&s->a, value));
}

static void put_stats(struct sample *s)
{
    static const struct {
        const char *path, *file, *key;
        int factor;
    } rows[] = {
        {"cpu.usage.total", "cpu.stat", "usage_usec", NS_PER_US},
        {"cpu.usage.kernel", "cpu.stat", "system_usec", NS_PER_US},
        {"cpu.usage.user", "cpu.stat", "user_usec", NS_PER_US},
        {"cpu.throttling.periods", "cpu.stat", "nr_periods", 1},
        {"cpu.throttling.throttledPeriods", "cpu.stat", "nr_throttled", 1},
        {"cpu.throttling.throttledTime", "cpu.stat", "throttled_usec", NS_PER_US},
        {"memory.cache", "memory.stat", "file", 1},
        {"memory.usage.usage", "memory.current", NULL, 1},
        {"memory.usage.limit", "memory.max", NULL, 1},
        {"memory.usage.max", "memory.peak", NULL, 1},
        {"memory.usage.failcnt", "memory.events", "max", 1},
        {"pids.current", "pids.current", NULL, 1},
        {"pids.limit", "pids.max", NULL, 1},
        {"hugetlb.2MB.usage", "hugetlb.2MB.current", NULL, 1},
        {"hugetlb.2MB.failcnt", "hugetlb.2MB.events", "max", 1},
        {"hugetlb.1GB.usage", "hugetlb.1GB.current", NULL, 1},
        {"hugetlb.1GB.failcnt", "hugetlb.1GB.events", "max", 1},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        put(s, rows[i].path, statistic(s, rows[i].file, rows[i].key) * rows[i].factor);
}

static int64_t sum(int64_t a, int64_t b)
{
    return a < 0 || b < 0 || a > INT64_MAX - b ? -1 : a + b;
}

static void put_memory(struct sample *s)
{
    struct str lines = standalone_cgroup_file(s->c, &s->a, "memory.stat"), line, name;
    struct json *raw = json_set_path(&s->a, s->data, "memory.raw", json_new(&s->a, JSON_OBJECT));
    for (int64_t value; str_split(&lines, '\n', &line);)
        if (str_split(&line, ' ', &name) && str_to_i64(line, &value) == 0)
            json_set_key(&s->a, raw, name, json_new_i64(&s->a, value));
    /* Memory and swap together, as in cgroup v1. */
    put(s, "memory.swap.usage",
        sum(statistic(s, "memory.current", NULL), statistic(s, "memory.swap.current", NULL)));
    put(s, "memory.swap.limit",
        sum(statistic(s, "memory.max", NULL), statistic(s, "memory.swap.max", NULL)));
}

static void put_io(struct sample *s)
{
    static const struct {
        const char *list, *op, *key;
    } rows[] = {{"ioServiceBytesRecursive", "Read", "rbytes"},
                {"ioServiceBytesRecursive", "Write", "wbytes"},
                {"ioServicedRecursive", "Read", "rios"},
                {"ioServicedRecursive", "Write", "wios"}};
    struct arena *a = &s->a;
    struct str lines = standalone_cgroup_file(s->c, a, "io.stat"), line, major;
    struct json *io = json_object_at(a, s->data, "blkio");
    while (str_split(&lines, '\n', &line) && str_split(&line, ':', &major))
        for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
            int64_t value = value_in(line, ' ', '=', rows[i].key);
            if (value < 0)
                continue;
            struct json *entry =
                json_append(a, json_array_at(a, io, rows[i].list), json_new(a, JSON_OBJECT));
            json_set_i64(a, entry, "major", atoi(major.p));
            json_set_i64(a, entry, "minor", atoi(line.p));
            json_set_cstr(a, entry, "op", rows[i].op);
            json_set_i64(a, entry, "value", value);
        }
}

static int notify(struct sample *s, const char *type, const struct json *data, struct err *err)
{
    struct buf line CLEANUP_BUF;
    buf_init(&line, REPORT_BYTES);
    json_format(&line, "{\"type\":\"%s\",\"id\":\"%s\"%s", type, s->c->id,
                data ? ",\"data\":" : "");
    if (data)
        json_write(&line, data);
    if (line.failed || s->a.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return printf("%s}\n", buf_cstr(&line)) < 0 || fflush(stdout) != 0
               ? err_set_errno(err, "stdout")
               : 0;
}

static int tell_usage(struct sample *s, struct err *err)
{
    s->data = json_new(&s->a, JSON_OBJECT);
    put_stats(s);
    put_memory(s);
    put_io(s);
    json_object_at(&s->a, s->data, "pids");
    return notify(s, "stats", s->data, err);
}

static int64_t now_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / NS_PER_MS;
}

static int follow(struct sample *s, struct standalone *c, int64_t interval_ms, struct err *err)
{
    int64_t due = now_ms() + interval_ms, told = statistic(s, "memory.events", "oom_kill");
    int rc = 0;
    for (bool runs = true; runs && rc == 0; arena_clear(&s->a)) {
        int64_t left = due - now_ms();
        runs = standalone_watch(c, left > 0 ? (int)left : 0);
        int64_t kills = statistic(s, "memory.events", "oom_kill");
        if (kills > told)
            rc = notify(s, "oom", NULL, err);
        told = kills;
        if (rc == 0 && runs && now_ms() >= due) {
            rc = tell_usage(s, err);
            due = now_ms() + interval_ms;
        }
    }
    return rc;
}

int oci_events(struct oci_call *call, struct err *err)
{
    struct standalone *c = &call->container;
    struct sample s = {.c = c};
    const char *interval = oci_option(call, "interval");
    int64_t ns;
    if (duration_parse(str_of(interval ? interval : "5s"), &ns, NULL) < 0 || ns < NS_PER_MS ||
        ns / NS_PER_MS > INT32_MAX)
        return err_set(err, E_BAD_REQUEST, "--interval: must be a duration from 1ms to 596h");
    if (!c->pid)
        return err_set(err, E_CONFLICT, "container with id %s is not running", c->id);
    if (!c->cgroup[0])
        return err_set(err, E_UNSUPPORTED, "container %s has no cgroup", c->id);
    arena_init(&s.a, REPORT_BYTES);
    int rc = oci_switch(call, "stats") ? tell_usage(&s, err) : follow(&s, c, ns / NS_PER_MS, err);
    arena_done(&s.a);
    return rc;
}
