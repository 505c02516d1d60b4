/* See process_metrics.h. */
#include "cmd/main/process_metrics.h"

#include "lib/port/process_usage.h"

static struct process_usage_source opened;
static const struct process_usage_source *source;

void process_metrics_open(void)
{
    process_usage_open(&opened);
    source = &opened;
}

static void write_known(struct buf *out, enum metric_type type, const char *name, const char *help,
                        double value)
{
    if (value >= 0)
        metrics_write_single(out, &(struct metric_spec){name, help, type, NULL, NULL}, value);
}

void process_metrics_write(void *ctx, struct buf *out)
{
    struct process_usage u;
    (void)ctx;
    process_usage_read(source, &u);
    write_known(out, METRIC_COUNTER, "process_cpu_seconds_total",
                "CPU time of the process in seconds.", (double)u.cpu_ns / 1e9);
    write_known(out, METRIC_GAUGE, "process_resident_memory_bytes", "Resident memory in bytes.",
                (double)u.resident_bytes);
    write_known(out, METRIC_GAUGE, "process_virtual_memory_bytes", "Virtual memory in bytes.",
                (double)u.virtual_bytes);
    write_known(out, METRIC_GAUGE, "process_virtual_memory_max_bytes",
                "Limit of virtual memory in bytes.",
                u.max_virtual_bytes < 0 ? (double)UINT64_MAX : (double)u.max_virtual_bytes);
    write_known(out, METRIC_GAUGE, "process_open_fds", "Number of open file descriptors.",
                (double)u.open_fds);
    write_known(out, METRIC_GAUGE, "process_max_fds", "Limit of open file descriptors.",
                (double)u.max_fds);
}
