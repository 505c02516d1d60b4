/* /metrics/cadvisor and /metrics/resource: cgroups under upstream's names and labels. */
#include "lib/base/metrics.h"
#include "node/kubelet/containers/container.h"
#include "node/kubelet/context.h"
#include "node/kubelet/metrics/snapshot.h"
#include "node/kubelet/pod.h"

enum { LABELS_BYTES = 16 * 1024, MICRO = 1000000 };

/* Paths count microseconds where names say seconds_total. Without help: more of the one before. */
struct family {
    const char *name, *path, *help, *labels;
};

static const struct family plain[] = {
    {"container_cpu_usage_seconds_total", "cpu.stat.usage_usec", "CPU time.", "cpu=\"total\","},
    {"container_cpu_user_seconds_total", "cpu.stat.user_usec", "User CPU time in seconds.", ""},
    {"container_cpu_system_seconds_total", "cpu.stat.system_usec", "System CPU time in seconds.",
     ""},
    {"container_cpu_cfs_periods_total", "cpu.stat.nr_periods", "Elapsed CFS enforcement periods.",
     ""},
    {"container_cpu_cfs_throttled_periods_total", "cpu.stat.nr_throttled", "Throttled CFS periods.",
     ""},
    {"container_cpu_cfs_throttled_seconds_total", "cpu.stat.throttled_usec",
     "Time throttled in seconds.", ""},
    {"container_memory_usage_bytes", "memory.current", "Memory usage in bytes, including cache.",
     ""},
    {"container_memory_max_usage_bytes", "memory.peak", "Maximum memory usage in bytes.", ""},
    {"container_memory_working_set_bytes", "memory.working_set", "Working set in bytes.", ""},
    {"container_memory_rss", "memory.stat.anon", "Anonymous memory (RSS) in bytes.", ""},
    {"container_memory_cache", "memory.stat.file", "Page cache in bytes.", ""},
    {"container_memory_mapped_file", "memory.stat.file_mapped", "Bytes of mapped files.", ""},
    {"container_memory_kernel_usage", "memory.stat.kernel", "Kernel memory in bytes.", ""},
    {"container_memory_swap", "memory.swap.current", "Bytes swapped out.", ""},
    {"container_memory_failcnt", "memory.events.max", "Times the limit was reached.", ""},
    {"container_memory_failures_total", "memory.stat.pgfault", "Page faults.",
     "failure_type=\"pgfault\",scope=\"container\","},
    {"container_memory_failures_total", "memory.stat.pgmajfault", NULL,
     "failure_type=\"pgmajfault\",scope=\"container\","},
    {"container_oom_events_total", "memory.events.oom_kill", "Number of OOM kills.", ""},
    {"container_pressure_cpu_waiting_seconds_total", "cpu.pressure.some.total",
     "Seconds in which some tasks stalled (PSI).", ""},
    {"container_pressure_cpu_stalled_seconds_total", "cpu.pressure.full.total",
     "Seconds in which all tasks stalled (PSI).", ""},
    {"container_pressure_memory_waiting_seconds_total", "memory.pressure.some.total",
     "Seconds in which some tasks stalled (PSI).", ""},
    {"container_pressure_memory_stalled_seconds_total", "memory.pressure.full.total",
     "Seconds in which all tasks stalled (PSI).", ""},
    {"container_pressure_io_waiting_seconds_total", "io.pressure.some.total",
     "Seconds in which some tasks stalled (PSI).", ""},
    {"container_pressure_io_stalled_seconds_total", "io.pressure.full.total",
     "Seconds in which all tasks stalled (PSI).", ""},
    {"container_threads", "pids.current", "Threads.", ""},
    {"container_threads_max", "pids.max", "Limit of threads; 0: none.", ""},
    {"container_spec_cpu_period", "cpu.period", "CFS period in microseconds.", ""},
    {"container_spec_cpu_quota", "cpu.quota", "CFS quota in microseconds.", ""},
    {"container_spec_cpu_shares", "cpu.shares", "CPU shares.", ""},
    {"container_spec_memory_limit_bytes", "memory.max", "Limit of memory; 0: none.", ""},
    {"container_spec_memory_reservation_limit_bytes", "memory.min", "Memory reservation in bytes.",
     ""},
    {"container_spec_memory_swap_limit_bytes", "memory.swap.max", "Limit of swap.", ""},
    {"container_start_time_seconds", "started_s",
     "Start time of the process since the Unix epoch in seconds.", ""},
    {"container_last_seen", "seen_s", "Time of this sample since the Unix epoch in seconds.", ""},
};

static const struct family of_devices[] = {
    {"container_fs_reads_bytes_total", "rbytes", "Bytes read from a disk.", ""},
    {"container_fs_writes_bytes_total", "wbytes", "Bytes written to a disk.", ""},
    {"container_fs_reads_total", "rios", "Reads from a disk.", ""},
    {"container_fs_writes_total", "wios", "Writes to a disk.", ""},
};

static const char *const of_links[] = {
    /* by their column of /proc/net/dev */
    "container_network_receive_bytes_total",
    "container_network_receive_packets_total",
    "container_network_receive_errors_total",
    "container_network_receive_packets_dropped_total",
    [8] = "container_network_transmit_bytes_total",
    "container_network_transmit_packets_total",
    "container_network_transmit_errors_total",
    "container_network_transmit_packets_dropped_total",
};

/* metrics-server drops a sample that has no time. */
static void put_value(const struct snapshot *s, struct buf *out, const char *name,
                      const struct json *value)
{
    long long n = json_i64(value, 0);
    if (str_ends(str_of(name), STR("seconds_total")))
        buf_printf(out, " %lld.%06lld", n / MICRO, n % MICRO);
    else
        buf_printf(out, " %lld", n);
    buf_printf(out, " %lld\n", (long long)s->now_ns / MICRO);
}

/* Of the rows that have labels. */
static void put_family(const struct snapshot *s, struct buf *out, const struct family *f)
{
    if (f->help)
        snapshot_write_head(out, f->name, f->help);
    for (const struct snapshot_row *r = s->rows; r; r = r->next) {
        const struct json *value = r->labels ? json_path(r->counters, f->path) : NULL;
        if (!value)
            continue;
        buf_puts(out, f->name);
        if (r->labels[0])
            buf_printf(out, "{%s%s}", f->labels, r->labels);
        put_value(s, out, f->name, value);
    }
}

static void put_devices(const struct snapshot *s, struct buf *out, const struct family *f)
{
    snapshot_write_head(out, f->name, f->help);
    for (const struct snapshot_row *r = s->rows; r && r->labels; r = r->next)
        for (const struct json *d = json_first(json_path(r->counters, "io.stat")); d; d = d->next) {
            if (!json_get(d, "device"))
                continue;
            buf_printf(out, "%s{device=\"%s\",%s}", f->name, json_path_cstr(d, "device"),
                       r->labels);
            put_value(s, out, f->name, json_get(d, f->path));
        }
}

static void put_links(const struct snapshot *s, struct buf *out, uint32_t column)
{
    snapshot_write_head(out, of_links[column], "Per interface, of the node and of each pod.");
    for (const struct snapshot_row *r = s->rows; r && r->labels; r = r->next)
        for (const struct json *l = json_first(json_get(r->counters, "links")); l; l = l->next) {
            buf_printf(out, "%s{interface=\"", of_links[column]);
            metrics_escape(out, l->key);
            buf_printf(out, "\",%s}", r->labels);
            put_value(s, out, of_links[column], json_at(l, column));
        }
}

/* Upstream tells a pod's network at its sandbox, and queries pick that by image!="" or name!="". */
static void label_rows(struct snapshot *s, bool sandboxes)
{
    for (struct snapshot_row *r = s->rows; r; r = r->next) {
        const struct container *c = r->container;
        bool sandbox = sandboxes && r->pod;
        struct buf text CLEANUP_BUF = {0};
        buf_init(&text, LABELS_BYTES);
        buf_printf(&text, "container=\"%s\",id=\"%s\",image=\"", c ? c->name : "",
                   json_path_cstr(r->counters, "id"));
        metrics_escape(&text, str_of(c && c->image_name ? c->image_name
                                     : sandbox          ? "sandbox"
                                                        : ""));
        buf_printf(&text, "\",name=\"%s\",namespace=\"%s\",pod=\"%s\"",
                   c         ? c->now.id
                   : sandbox ? r->pod->uid
                             : "",
                   r->pod ? r->pod->namespace : "", r->pod ? r->pod->name : "");
        r->labels = arena_str(&s->a, buf_str(&text)).p;
    }
}

static void put_one(struct buf *out, const char *name, const char *help, const char *labels,
                    int64_t value)
{
    snapshot_write_head(out, name, help);
    buf_printf(out, "%s%s %lld\n", name, labels, (long long)value);
}

void snapshot_write_cadvisor(struct snapshot *s, struct buf *out)
{
    static const char disk[] = "{container=\"\",device=\"/dev/root\",id=\"/\"}";
    const struct machine_usage *u = &s->machine.usage;
    label_rows(s, false);
    for (size_t i = 0; i < sizeof plain / sizeof plain[0]; i++)
        put_family(s, out, &plain[i]);
    for (size_t i = 0; i < sizeof of_devices / sizeof of_devices[0]; i++)
        put_devices(s, out, &of_devices[i]);
    label_rows(s, true);
    for (uint32_t i = 0; i < sizeof of_links / sizeof of_links[0]; i++)
        if (of_links[i])
            put_links(s, out, i);
    put_one(out, "container_fs_limit_bytes", "Size of the node's disk.", disk, u->disk_bytes);
    put_one(out, "container_fs_usage_bytes", "Used bytes of the filesystem.", disk,
            u->disk_bytes - u->disk_available_bytes);
    put_one(out, "machine_cpu_cores", "Number of logical CPUs.", "", s->node->o.cpu_milli / 1000);
    put_one(out, "machine_memory_bytes", "Memory.", "", u->memory_bytes);
}

/* level: "node", "pod" or "container". metrics-server reads the labels in this order. */
static void put_resources(struct snapshot *s, struct buf *out, const char *level)
{
    static const struct family families[] = {
        {"cpu_usage_seconds_total", "cpu.stat.usage_usec", "CPU time.", ""},
        {"memory_working_set_bytes", "memory.working_set", "Working set in bytes.", ""},
        {"swap_usage_bytes", "memory.swap.current", "Bytes swapped out.", ""},
    };
    for (struct snapshot_row *r = s->rows; r; r = r->next) {
        if (!cstr_eq(level, r->container ? "container" : r->pod ? "pod" : "node"))
            r->labels = NULL;
        else if (r->pod && r->container)
            r->labels = arena_printf(&s->a, "container=\"%s\",namespace=\"%s\",pod=\"%s\"",
                                     r->container->name, r->pod->namespace, r->pod->name);
        else if (r->pod)
            r->labels =
                arena_printf(&s->a, "namespace=\"%s\",pod=\"%s\"", r->pod->namespace, r->pod->name);
        else
            r->labels = r == s->rows ? "" : NULL;
    }
    for (size_t i = 0; i < sizeof families / sizeof families[0]; i++) {
        struct family f = families[i];
        f.name = arena_printf(&s->a, "%s_%s", level, f.name);
        if (f.name)
            put_family(s, out, &f);
    }
}

void snapshot_write_resource(struct snapshot *s, struct buf *out)
{
    put_resources(s, out, "node");
    put_resources(s, out, "pod");
    put_resources(s, out, "container");
    put_family(s, out,
               &(struct family){"container_start_time_seconds", "started_s",
                                "Start time of the process since the Unix epoch in seconds.", ""});
}
