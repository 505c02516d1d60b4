/*
 * Collects the support bundle. See logs.h.
 *
 * It has only what is listed here. Nothing is read from the data directory but the log, and of
 * processes neither the arguments nor the environment.
 */
#include <inttypes.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "kernel-glue/boot/clock.h"
#include "kube/logs/bundle.h"
#include "kube/logs/log_query.h"
#include "lib/base/version.h"
#include "lib/codec/time.h"
#include "lib/port/file.h"
#include "machine/config/config_layers.h"
#include "machine/init/machine.h"
#include "machine/init/operations/logs.h"
#include "machine/init/operations/machine.h"

enum { BOOTS = 3, PROCESSES_MAX = 4096, KERNEL_FILE_MAX_BYTES = 256 * 1024 };
enum { TEXT_MAX_BYTES = 16 * 1024 * 1024 };

static const char *const kernel_files[] = {
    "proc/version",      "proc/cmdline",         "proc/uptime",       "proc/loadavg",
    "proc/cpuinfo",      "proc/meminfo",         "proc/vmstat",       "proc/swaps",
    "proc/pressure/cpu", "proc/pressure/memory", "proc/pressure/io",  "proc/interrupts",
    "proc/modules",      "proc/partitions",      "proc/diskstats",    "proc/mounts",
    "proc/net/dev",      "proc/net/route",       "proc/net/arp",      "proc/net/ipv6_route",
    "proc/net/if_inet6", "proc/net/snmp",        "proc/net/sockstat", "etc/resolv.conf",
    "etc/os-release",
};

static void add_text(struct bundle *b, const char *name, struct buf *text)
{
    if (text->failed)
        bundle_note(b, name, "omitted: too large, or out of memory");
    else
        bundle_add(b, name, buf_str(text));
    buf_clear(text);
}

static void put_summary(const struct operation_call *call, struct buf *text)
{
    char now[TIME_TEXT], address[NET_ADDR_TEXT];
    struct machine_net net;
    struct statvfs fs;
    time_format(clock_realtime_ns() / 1000, now);
    buf_printf(text, "node: %s\nversion: %s\ninstallation: %s\ntime: %s\naddresses:",
               json_path_cstr(call->arguments, "name"), keelson_version,
               call->appliance ? "appliance" : "Linux host", now);
    machine_net_of_host(call->data_dir, &net);
    for (size_t i = 0; i < net.addr_count; i++)
        buf_printf(text, " %s", net_addr_format(&net.addrs[i], false, address));
    buf_putc(text, '\n');
    if (statvfs(call->data_dir, &fs) == 0)
        buf_printf(text,
                   "data directory: %s, %" PRIu64 " of %" PRIu64 " MiB and %" PRIu64
                   " inodes free%s\n",
                   call->data_dir, (uint64_t)fs.f_bavail * fs.f_frsize >> 20,
                   (uint64_t)fs.f_blocks * fs.f_frsize >> 20, (uint64_t)fs.f_favail,
                   fs.f_flag & ST_RDONLY ? ", read-only" : "");
}

static struct str status_field(struct str status, struct str name)
{
    struct str line;
    while (str_split(&status, '\n', &line))
        if (str_starts(line, name))
            return str_trim(str_make(line.p + name.n, line.n - name.n));
    return STR("-");
}

static void put_processes(struct arena *a, struct buf *text)
{
    static const char *const fields[] = {"Pid:", "PPid:", "State:", "VmRSS:", "Name:"};
    const char *const *dirs = sysfs_list(a, "/proc/[0-9]*");
    buf_puts(text, "PID\tPARENT\tSTATE\tRSS\tNAME\n");
    for (size_t n = 0; dirs[n] && n < PROCESSES_MAX; n++) {
        struct str status = sysfs_bytes(a, dirs[n], "status");
        for (size_t i = 0; status.n && i < sizeof fields / sizeof fields[0]; i++) {
            struct str value = status_field(status, str_of(fields[i]));
            for (size_t at = 0; at < value.n; at++) /* a pod chooses the name */
                buf_putc(text,
                         (char)(value.p[at] >= ' ' && value.p[at] <= '~' ? value.p[at] : '?'));
            buf_putc(text, i + 1 < sizeof fields / sizeof fields[0] ? '\t' : '\n');
        }
    }
}

static void add_kernel_files(struct arena *a, struct bundle *b)
{
    char *text = arena_alloc(a, KERNEL_FILE_MAX_BYTES);
    for (size_t i = 0; text && i < sizeof kernel_files / sizeof kernel_files[0]; i++) {
        struct err why = {0};
        size_t n;
        const char *path = arena_printf(a, "/%s", kernel_files[i]);
        if (path && file_read(FILE_HERE, path, text, KERNEL_FILE_MAX_BYTES, &n, &why) == 0)
            bundle_add(b, kernel_files[i], str_make(text, n));
        else
            bundle_note(b, kernel_files[i], why.text);
    }
}

static void add_json(struct bundle *b, const char *name, const struct json *tree, struct buf *text)
{
    if (json_absent(tree)) {
        bundle_note(b, name, "not known to the process that served this bundle");
        return;
    }
    json_write_pretty(text, tree);
    buf_putc(text, '\n');
    add_text(b, name, text);
}

static void add_hardware(const struct operation_call *call, struct bundle *b, struct buf *text)
{
    struct operation_call hardware = *call;
    struct err why = {0};
    hardware.result = json_new(call->arena, JSON_OBJECT);
    if (operation_hardware(&hardware, &why) == 0)
        add_json(b, "hardware.json", hardware.result, text);
    else
        bundle_note(b, "hardware.json", why.text);
}

static void add_logs(struct bundle *b, const struct boot_log logs[BOOTS],
                     const struct err failures[BOOTS], struct buf *text)
{
    static const char *const names[BOOTS] = {"logs/all.log", "logs/boot-1/all.log",
                                             "logs/boot-2/all.log"};
    for (int back = 0; back < BOOTS; back++) {
        struct log_query query = log_query_all(-back);
        struct err why = failures[back];
        if (!why.code && log_query_run(&query, &logs[back], text, &why) == 0)
            add_text(b, names[back], text);
        else
            bundle_note(b, names[back], why.text);
        buf_clear(text);
    }
}

static int collect(struct operation_call *call, struct bundle *b, struct err *err)
{
    CLEANUP_BUF struct buf text;
    struct boot_log logs[BOOTS];
    struct err failures[BOOTS] = {0};
    struct json *settings = json_clone(call->arena, json_get(call->arguments, "settings"));
    buf_init(&text, TEXT_MAX_BYTES);
    put_summary(call, &text);
    add_text(b, "summary.txt", &text);
    put_processes(call->arena, &text);
    add_text(b, "processes.txt", &text);
    add_kernel_files(call->arena, b);
    add_hardware(call, b, &text);
    for (int back = 0; back < BOOTS; back++) {
        int rc = logs_read_boot(call, -back, &logs[back], &failures[back]);
        failures[back].code = -rc;
    }
    int rc = logs_drop_rights(err);
    if (rc < 0)
        return rc;
    config_redact(settings);
    add_json(b, "settings.json", settings, &text);
    add_json(b, "node.json", json_get(call->arguments, "node"), &text);
    add_json(b, "pods.json", json_get(call->arguments, "pods"), &text);
    add_logs(b, logs, failures, &text);
    return bundle_finish(b, err);
}

int operation_support_bundle(struct operation_call *call, struct err *err)
{
    struct bundle b;
    bundle_init(&b, clock_realtime_ns() / 1000000000);
    int rc = collect(call, &b, err);
    if (rc == 0)
        rc = file_memory("support-bundle", buf_str(&b.archive), &call->output_fd, err);
    bundle_done(&b);
    return rc;
}
