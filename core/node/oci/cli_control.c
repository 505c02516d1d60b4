/* Commands that act on a running container: kill, pause, resume, update. */
#include <ctype.h>
#include <signal.h>
#include <stdlib.h>

#include "lib/port/container_names.h"
#include "lib/port/file.h"
#include "node/oci/cli_int.h"

int oci_kill(struct oci_call *call, struct err *err)
{
    int number = call->words[0] ? container_signal(str_of(call->words[0])) : SIGTERM;
    if (number < 0)
        return err_set(err, E_BAD_REQUEST, "unknown signal \"%s\"", call->words[0]);
    return standalone_signal(&call->container, number, oci_switch(call, "all"), err);
}

int oci_pause(struct oci_call *call, struct err *err)
{
    enum standalone_status status = call->container.status;
    if (status != STANDALONE_RUNNING && status != STANDALONE_CREATED)
        return err_set(err, E_CONFLICT, "container not running: it is %s",
                       standalone_status_name(status));
    return standalone_freeze(&call->container, true, err);
}

int oci_resume(struct oci_call *call, struct err *err)
{
    if (call->container.status != STANDALONE_PAUSED)
        return err_set(err, E_CONFLICT, "container not paused");
    return standalone_freeze(&call->container, false, err);
}

/* "1.5g", "512MiB", "-1": each letter is a power of 1024. */
static int read_bytes(const char *text, int64_t *ret_bytes)
{
    static const char units[] = "kmgtp";
    char *end;
    if (str_to_i64(str_of(text), ret_bytes) == 0)
        return *ret_bytes < -1 ? -E_SYNTAX : 0;
    double value = strtod(text, &end);
    const char *unit = *end ? strchr(units, tolower((unsigned char)*end)) : NULL;
    if (unit) {
        value *= (double)(1LL << 10 * (unit - units + 1));
        end += end[1] == 'i' ? 2 : 1;
    }
    end += *end == 'b' || *end == 'B';
    if (!isdigit((unsigned char)text[0]) || *end || value >= 0x1p63)
        return -E_SYNTAX;
    *ret_bytes = (int64_t)value;
    return 0;
}

static int read_options(struct oci_call *call, struct json *resources, struct err *err)
{
    static const struct {
        const char *option, *path;
        enum { NUMBER, BYTES, TEXT } kind;
    } rows[] = {
        {"memory", "memory.limit", BYTES},
        {"memory-reservation", "memory.reservation", BYTES},
        {"memory-swap", "memory.swap", BYTES},
        {"cpu-quota", "cpu.quota", NUMBER},
        {"cpu-period", "cpu.period", NUMBER},
        {"cpu-burst", "cpu.burst", NUMBER},
        {"cpu-share", "cpu.shares", NUMBER},
        {"cpu-idle", "cpu.idle", NUMBER},
        {"cpu-rt-period", "cpu.realtimePeriod", NUMBER},
        {"cpu-rt-runtime", "cpu.realtimeRuntime", NUMBER},
        {"cpuset-cpus", "cpu.cpus", TEXT},
        {"cpuset-mems", "cpu.mems", TEXT},
        {"pids-limit", "pids.limit", NUMBER},
        {"blkio-weight", "blockIO.weight", NUMBER},
    };
    if (oci_option(call, "l3-cache-schema") || oci_option(call, "mem-bw-schema"))
        return err_set(err, E_UNSUPPORTED, "Intel RDT is not supported");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const char *text = oci_option(call, rows[i].option);
        int64_t n = 0;
        if (!text)
            continue;
        if (rows[i].kind != TEXT &&
            (rows[i].kind == BYTES ? read_bytes(text, &n) : str_to_i64(str_of(text), &n)) < 0)
            return err_set(err, E_BAD_REQUEST, "--%s %s: must be %s", rows[i].option, text,
                           rows[i].kind == BYTES ? "a size, like 512m" : "a number");
        json_set_path(call->a, resources, rows[i].path,
                      rows[i].kind == TEXT ? json_new_cstr(call->a, text)
                                           : json_new_i64(call->a, n));
    }
    return 0;
}

/* -1: "max", or there is no such file. */
static int64_t statistic(struct oci_call *call, const char *file)
{
    int64_t n;
    return str_to_i64(standalone_cgroup_file(&call->container, call->a, file), &n) == 0 ? n : -1;
}

int oci_update(struct oci_call *call, struct err *err)
{
    struct standalone *c = &call->container;
    struct oci_reader r = {.a = call->a, .err = err};
    const char *file = oci_option(call, "resources");
    struct str text = STR("{}");
    size_t count;
    if (c->status == STANDALONE_STOPPED)
        return err_set(err, E_CONFLICT, "container not running");
    if (file)
        r.rc = standalone_read(r.a, FILE_HERE, file, &text, err);
    struct json *resources = oci_read_document(&r, text);
    if (r.rc < 0 || (r.rc = read_options(call, resources, err)) < 0)
        return r.rc;
    int64_t limit = json_path_i64(resources, "memory.limit", 0),
            used = statistic(call, "memory.current");
    if (json_path_bool(resources, "memory.checkBeforeUpdate", false) && limit > 0 && limit <= used)
        return err_set(err, E_BUSY, "rejecting memory limit %lld <= usage %lld", (long long)limit,
                       (long long)used);
    if (!limit && json_path_i64(resources, "memory.swap", 0) > 0)
        json_set_path(r.a, resources, "memory.limit",
                      json_new_i64(r.a, statistic(call, "memory.max")));
    if (json_count(json_get(resources, "devices")))
        oci_warn(call, "update does not change device rules");
    const struct container_pair *limits =
        oci_read_limits(&r, resources, standalone_cgroup_file(c, r.a, "cpu.max").p, &count);
    return r.rc < 0 ? r.rc : standalone_limit(c, limits, count, err);
}
