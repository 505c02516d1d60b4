/* See boot_disk.h. */
#include "drivers/boot/boot_disk.h"

#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "drivers/boot/bios_boot.h"
#include "drivers/boot/device_links.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/modules.h"
#include "drivers/boot/sysfs.h"
#include "drivers/boot/unbound_devices.h"
#include "kernel-glue/boot/boot_guard.h"
#include "kernel-glue/boot/uevent.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"

#define UNREADABLE "unreadable"

enum {
    ARENA_BYTES = 8 << 20,
    ATTEMPT_MS = 5000,
    POLL_MS = 250,
    RESTARTS_MAX = 8,
    /* How long the only disk with the GUID must stay the only one. */
    SETTLE_MS = 2000,         /* the firmware does not say where it is */
    CHAINED_SETTLE_MS = 5000, /* the firmware has started a disk without the GUID */
    ELSEWHERE_SETTLE_MS = 30000,
};

struct search {
    const char *device; /* named by its path; or NULL */
    const char *guid;   /* of one of its partitions; "": any */
    struct disk_place place;
    bool by_firmware, by_bios;
    /* The result of the last scan. */
    enum place_match best;
    unsigned best_count;
    bool chained; /* another disk is at the firmware's place */
    char path[BLOCK_PATH];
    struct buf seen;
    int64_t candidate_since_ms;
};

static int64_t uptime_ms(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (int64_t)t.tv_sec * 1000 + t.tv_nsec / 1000000;
}

static bool has_guid(const struct gpt *table, const char *guid)
{
    struct gpt_partition p;
    char text[GPT_GUID_TEXT];
    for (unsigned number = 1; number <= GPT_ENTRIES; number++)
        if (gpt_get(table, number, &p) &&
            str_eq_nocase(str_of(gpt_guid_format(p.guid, text)), str_of(guid)))
            return true;
    return false;
}

/* NULL if the disk is a candidate, else why not. */
static const char *rule_out(const struct search *s, const char *path)
{
    struct block_device d;
    struct gpt_partition p;
    char named[PATH_MAX];
    if (s->device && (!realpath(s->device, named) || !cstr_eq(named, path)))
        return "not the one named";
    int rc = block_device_open(&d, path, O_RDONLY, NULL);
    if (rc < 0)
        return rc == -E_NOT_FOUND ? "no partition table" : UNREADABLE;
    block_device_close(&d);
    if (!gpt_find(&d.table, PARTITION_STATE, &p) || !gpt_find(&d.table, PARTITION_ESP, &p))
        return "no Keelson partitions";
    return s->guid[0] && !has_guid(&d.table, s->guid) ? "another Keelson disk" : NULL;
}

static void scan(struct search *s)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    buf_clear(&s->seen);
    const enum place_match before = s->best;
    const bool chained_before = s->chained;
    s->best = PLACE_OTHER_BUS;
    s->best_count = 0;
    s->chained = false;
    if (s->device && str_starts(str_of(s->device), STR("/dev/disk/")) &&
        device_links_update(NULL) < 0)
        log_debug("some links in /dev/disk are missing");
    for (const char *const *dir = sysfs_list(&a, "/sys/block/*"); *dir && s->best != PLACE_EXACT;
         dir++) {
        char path[BLOCK_PATH];
        if (strstr(*dir, "/virtual/block/"))
            continue;
        STR_MUST_FORMAT(path, sizeof path, "/dev/%s", sysfs_name(*dir));
        struct disk_place place = disk_place_of(*dir);
        enum place_match match = disk_place_match(&s->place, &place);
        const char *why = rule_out(s, path);
        buf_printf(&s->seen, "%s%s (%s)", buf_len(&s->seen) ? ", " : "", sysfs_name(*dir),
                   why ? why : "matches");
        /* An unreadable one may be the boot disk that is not ready, or an empty card reader. */
        s->chained |= why && !cstr_eq(why, UNREADABLE) && match >= PLACE_POSSIBLE;
        if (why || match < s->best)
            continue;
        s->best_count = match == s->best ? s->best_count + 1 : 1;
        s->best = match;
        if (s->best_count == 1)
            memcpy(s->path, path, sizeof path);
    }
    if (s->best_count != 1)
        s->candidate_since_ms = 0;
    else if (!s->candidate_since_ms || s->best != before ||
             (s->best < PLACE_POSSIBLE && s->chained && !chained_before))
        s->candidate_since_ms = uptime_ms();
}

static bool found(struct search *s)
{
    scan(s);
    if (s->best_count > 1 && !s->guid[0]) {
        log_warn("several disks have Keelson's partitions; using %s. Name one with keelson.disk=",
                 s->path);
        return true;
    }
    if (s->best_count != 1)
        return false;
    const int64_t settle_ms = s->best == PLACE_POSSIBLE ? SETTLE_MS
                              : s->chained              ? CHAINED_SETTLE_MS
                                                        : ELSEWHERE_SETTLE_MS;
    return s->best == PLACE_EXACT || !s->by_firmware ||
           uptime_ms() - s->candidate_since_ms >= settle_ms;
}

/* One disk controller at a time, since each driver takes time: the firmware's, else all. */
static int try_controllers(struct search *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    for (const char *const *dir = sysfs_list(&a, "/sys/bus/pci/devices/*"); *dir; dir++) {
        struct disk_place place = disk_place_of(*dir);
        if (!str_starts(str_of(sysfs_text(&a, *dir, "class")), STR(PCI_CLASS_STORAGE)) ||
            disk_place_match(&s->place, &place) < PLACE_POSSIBLE)
            continue;
        int rc = modules_load_for_pci_device(*dir, err);
        if (rc < 0 || found(s))
            return rc < 0 ? rc : 1;
    }
    return 0;
}

static int wait_for_disk(struct search *s, int uevent_fd, struct err *err)
{
    unsigned work = UEVENT_MODULES, restarts = 0;
    for (int64_t end = uptime_ms() + ATTEMPT_MS;; work = uevent_read(uevent_fd)) {
        int rc = work & UEVENT_MODULES ? modules_load_for_all_devices(err) : 0;
        /* The disk that has booted needs its drivers first, and USB needs several in turn. */
        const bool doubtful = s->best < PLACE_POSSIBLE || s->by_bios;
        if (work & UEVENT_MODULES && doubtful && restarts++ < RESTARTS_MAX)
            s->candidate_since_ms = 0;
        if (rc < 0 || found(s))
            return rc < 0 ? rc : 1;
        if (uptime_ms() > end && s->best_count != 1)
            return 0;
        poll(&(struct pollfd){.fd = uevent_fd, .events = POLLIN}, 1, POLL_MS);
    }
}

static int explain(struct search *s, struct err *err)
{
    CLEANUP_BUF struct buf without;
    buf_init(&without, 1024);
    unbound_devices_explain("", false, &without);
    if (s->best_count > 1)
        return err_set(err, E_NOT_FOUND,
                       "several disks were flashed from the same image, and the firmware does not "
                       "say which one it booted: %s. Remove or erase the copies",
                       buf_cstr(&s->seen));
    return err_set(err, E_NOT_FOUND, "%s%s is not there. Disks: %s%s%s",
                   s->device    ? "the disk "
                   : s->guid[0] ? "the disk with partition "
                                : "a disk with Keelson's partitions",
                   s->device ? s->device : s->guid, buf_len(&s->seen) ? buf_cstr(&s->seen) : "none",
                   buf_len(&without) ? "; " : ".", buf_cstr(&without));
}

int boot_disk_find(const char *named, bool trial_known, char ret_path[BLOCK_PATH], struct err *err)
{
    struct efi_boot boot = {0};
    struct search s = {.guid = boot.partition_guid};
    int rc = 0;
    if (str_starts(str_of(named), STR("PARTUUID=")) &&
        strlen(named) == strlen("PARTUUID=") + GPT_GUID_TEXT - 1)
        s.guid = named + strlen("PARTUUID=");
    else if (str_starts(str_of(named), STR("/dev/")))
        s.device = named;
    else if (named[0])
        return err_set(err, E_INVALID,
                       "keelson.disk=%s is not valid: use PARTUUID=GUID, /dev/NAME or none", named);
    s.by_bios = bios_boot_read(&boot);
    if (!s.by_bios && (rc = efi_boot_read(&boot, err)) < 0 && !named[0])
        return rc;
    if (rc < 0) /* naming the disk is the remedy for firmware whose variables do not work */
        log_warn("%s", err->text);
    if (named[0])
        boot = (struct efi_boot){0};
    if (boot.counted && !trial_known)
        return err_set(err, E_AGAIN, "this boot is a trial");
    if (!trial_known)
        boot_guard_stop_detectors(); /* before the drivers of disk controllers, which may be slow */
    s.by_firmware = boot.partition_guid[0];
    if (s.by_firmware)
        s.place = boot.place;
    buf_init(&s.seen, 4096);
    int uevent_fd = uevent_open();
    rc = try_controllers(&s, err);
    if (rc == 0)
        rc = wait_for_disk(&s, uevent_fd, err);
    if (rc == 0)
        rc = explain(&s, err);
    if (rc > 0)
        memcpy(ret_path, s.path, BLOCK_PATH);
    if (uevent_fd >= 0)
        close(uevent_fd);
    buf_done(&s.seen);
    return rc < 0 ? rc : 0;
}
