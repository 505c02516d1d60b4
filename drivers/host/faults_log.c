/* Faults in the kernel's log. See faults.h. */
#include <fnmatch.h>

#include "drivers/boot/kernel_log.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/faults_int.h"
#include "lib/base/str_buffer.h"

enum kind { MACHINE_CHECK, MEMORY, NIC, CONTROLLER };
enum { PREFIX_BYTES = 96, TEXT_BYTES = 256 };

static const struct {
    const char *reason, *what, *remedy;
} kinds[] = {
    [MACHINE_CHECK] = {FINDING_MACHINE_CHECK,
                       "the CPU or the firmware has reported a hardware error",
                       "test the memory, and check the cooling and the power supply"},
    [MEMORY] = {FINDING_MEMORY_ERRORS, "the memory has had errors",
                "test the memory, and replace the faulty module"},
    [NIC] = {FINDING_NIC_HANG, "a NIC has hung",
             "turn off its tso and gso in kernel.offloads, or update its firmware"},
    [CONTROLLER] = {FINDING_CONTROLLER_RESET, "a disk or a controller has failed or was reset",
                    "check its cables, cooling, power supply and firmware"},
};

/* Shell patterns for what comes before and after the first ": " of a message. They are anchored,
 * because a pod can have names of its choice logged. The comments name the files of Linux 6.12. */
static const struct {
    enum kind kind;
    const char *prefix, *text;
} patterns[] = {
    /* arch/x86/kernel/cpu/mce/core.c, edac/mce_amd.c, firmware/efi/cper.c */
    {MACHINE_CHECK, "mce", "?Hardware Error]: *Machine [Cc]heck*"},
    {MACHINE_CHECK, "?Hardware Error]", "CPU:* MC*_STATUS*"},
    {MACHINE_CHECK, "*Hardware Error]", "event severity: [crf]*"}, /* not "info" */
    /* edac/edac_mc.c, edac/edac_device.c, mce/core.c, mm/memory-failure.c */
    {MEMORY, "EDAC MC*", "[0-9]* [CU]E *on *(*page:0x*"},
    {MEMORY, "EDAC DEVICE*", "[CU]E: *"},
    {MEMORY, "mce", "Uncorrected *memory error*"},
    {MEMORY, "Memory failure", "0x*: recovery action for *"},
    /* net/sched/sch_generic.c, for any driver, and before Linux 6.6; net/ethernet/intel */
    {NIC, "*", "NETDEV WATCHDOG: *"},
    {NIC, "NETDEV WATCHDOG", "*timed out*"},
    {NIC, "*", "Detected * Unit Hang*"},
    /* nvme/host/pci.c, nvme/host/core.c */
    {CONTROLLER, "nvme nvme*", "controller is down; will reset*"},
    {CONTROLLER, "nvme nvme*", "*, reset controller"},
    {CONTROLLER, "nvme nvme*", "* timeout, disable controller"},
    {CONTROLLER, "nvme nvme*", "resetting controller due to *"},
    {CONTROLLER, "nvme nvme*", "Disabling device after reset failure*"},
    /* ata/libata-eh.c. Hotplug names no device, and a bad sector needs no reset. */
    {CONTROLLER, "ata*.*", "exception Emask * action 0x[!01]*"},
    /* scsi/mpt3sas, megaraid, mpi3mr, hpsa.c, smartpqi, aacraid */
    {CONTROLLER, "mpt?sas*", "fault_state(*"},
    {CONTROLLER, "megaraid_sas *", "resetting fusion adapter*"},
    {CONTROLLER, "mpi3mr*", "controller reset is triggered by *"},
    {CONTROLLER, "hpsa *", "Controller lockup detected*"},
    {CONTROLLER, "smartpqi *", "controller is offline*"},
    {CONTROLLER, "aacraid", "Host * reset request*"},
    /* usb/storage/uas.c, usb/host/xhci-ring.c, mmc/host/sdhci.c, pci/pcie/aer.c */
    {CONTROLLER, "scsi host*", "uas_eh_device_reset_handler start"},
    {CONTROLLER, "xhci*", "xHCI host controller not responding*"},
    {CONTROLLER, "mmc*", "Timeout waiting for hardware *"},
    {CONTROLLER, "*", "PCIe Bus Error: severity=Uncorrect* (Fatal)*"},
};

/* The last record of each disk or device. */
struct log {
    const struct faults *faults;
    struct json *disks;   /* {DISK: {sequence, text}} */
    struct json *devices; /* {KEY: {sequence, text, kind, source}} */
};

static struct json *keep(const struct faults *f, struct json *all, const char *key,
                         const struct kernel_record *r, const char *text)
{
    struct json *last = json_object_at(f->arena, all, key);
    json_set_i64(f->arena, last, "sequence", r->sequence);
    json_set_cstr(f->arena, last, "text", text);
    return last;
}

/* A path to an NVMe namespace, nvme0c1n2, is hidden behind its disk, nvme0n2. */
static const char *disk_name(const struct faults *f, struct str logged)
{
    const char *name = faults_text(f, STR_FMT, STR_ARG(logged));
    if (fnmatch("nvme*c*n*", name, 0) != 0)
        return name;
    return faults_text(f, "%.*s%s", (int)strcspn(name, "c"), name, strrchr(name, 'n'));
}

/* "igb 0000:01:00.0", whether or not the interface's name follows. */
static const char *source_of(enum kind kind, char *prefix)
{
    char *first = strchr(prefix, ' '), *second = first ? strchr(first + 1, ' ') : NULL;
    if (second)
        *second = 0;
    return kind == MACHINE_CHECK ? "kernel" : prefix;
}

static void match_device(const struct log *log, const struct kernel_record *r)
{
    const struct faults *f = log->faults;
    char prefix[PREFIX_BYTES], text[TEXT_BYTES];
    struct str head, rest;
    if (!fault_text_split(r->text, &head, &rest) || !str_copy(prefix, sizeof prefix, head))
        return;
    if (str_find(r->text, STR("]: segfault at ")) >= 0) /* it begins with a program's name */
        return;
    str_shorten(text, sizeof text, rest);
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++) {
        if (fnmatch(patterns[i].prefix, prefix, 0) != 0 || fnmatch(patterns[i].text, text, 0) != 0)
            continue;
        const enum kind kind = patterns[i].kind;
        const char *quote = faults_text(f, "%s: %s", prefix, text);
        const char *source = source_of(kind, prefix);
        struct json *last = keep(f, log->devices, faults_text(f, "%d %s", kind, source), r, quote);
        json_set_i64(f->arena, last, "kind", kind);
        json_set_cstr(f->arena, last, "source", source);
        return;
    }
}

static void visit(void *ctx, const struct kernel_record *r)
{
    const struct log *log = ctx;
    const struct faults *f = log->faults;
    struct io_error e;
    if (fault_text_io_error(r->text, &e))
        keep(f, log->disks, disk_name(f, e.disk), r,
             faults_text(f, "%s (" STR_FMT ")", e.is_write ? "write" : "read", STR_ARG(e.kind)));
    else
        match_device(log, r);
}

static struct log read_log(const struct faults *f)
{
    struct log log = {f, json_new(f->arena, JSON_OBJECT), json_new(f->arena, JSON_OBJECT)};
    kernel_log_read(faults_text(f, "%s/dev/kmsg", f->root), visit, &log);
    return log;
}

static int64_t count_of(const struct json *last)
{
    return json_path_i64(last, "sequence", 0) + 1;
}

uint64_t faults_log_fingerprint(const struct faults *f)
{
    const struct log log = read_log(f);
    uint64_t sum = 0;
    for (const struct json *last = json_first(log.disks); last; last = last->next)
        sum += (uint64_t)count_of(last);
    for (const struct json *last = json_first(log.devices); last; last = last->next)
        sum += (uint64_t)count_of(last);
    return sum;
}

static const struct json *find_disk(const struct json *disks, struct str name)
{
    const struct json *d = json_first(disks);
    while (d && !str_eq(json_path_str(d, "name"), name))
        d = d->next;
    return d;
}

/* The source is the kernel's name, as in its log: a disk that takes the name of a failed one must
 * not raise the old errors again. */
static void observe_io_errors(const struct faults *f, const struct json *errors,
                              const char *boot_id)
{
    const struct json *disks = json_count(errors) ? faults_disks(f) : NULL;
    for (const struct json *last = json_first(errors); last; last = last->next) {
        const char *name = faults_text(f, STR_FMT, STR_ARG(last->key));
        const struct json *d = find_disk(disks, last->key);
        const char *size = sysfs_text(f->arena, f->root, faults_text(f, "sys/block/%s/size", name));
        if (!d && size[0] && !cstr_eq(size, "0"))
            continue;
        faults_add(f, (struct observation){FINDING_IO_ERRORS, name, boot_id, count_of(last)},
                   "the disk %s has failed to %s%s. Copy its volumes, check its cable and power "
                   "supply, and replace it if this recurs",
                   d ? faults_disk_label(f, d) : name, json_path_cstr(last, "text"),
                   d ? "" : ", and has disappeared");
        if (!d) /* the caller knows what kind of disk it was */
            json_set_bool(f->arena, json_at(f->observations, json_count(f->observations) - 1),
                          "absent", true);
    }
}

void faults_observe_kernel_log(const struct faults *f)
{
    const struct log log = read_log(f);
    const char *boot_id = faults_boot_id(f);
    observe_io_errors(f, log.disks, boot_id);
    for (const struct json *last = json_first(log.devices); last; last = last->next) {
        const enum kind kind = (enum kind)json_path_i64(last, "kind", 0);
        faults_add(f,
                   (struct observation){kinds[kind].reason, json_path_cstr(last, "source"), boot_id,
                                        count_of(last)},
                   "%s: \"%s\". Read the kernel's log. If this recurs, %s", kinds[kind].what,
                   json_path_cstr(last, "text"), kinds[kind].remedy);
    }
}
