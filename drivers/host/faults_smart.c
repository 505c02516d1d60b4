/* What disks say about themselves. See faults.h. */
#include <inttypes.h>

#include "drivers/boot/sysfs.h"
#include "drivers/host/faults_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disk_commands.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/smart.h"
#include "lib/port/file.h"

enum reading {
    READ,
    SKIPPED, /* it sleeps, is virtual, or is hidden from this process */
    NO_DATA,
    LOST, /* a command got no response */
};

static enum reading read_nvme(int fd, struct smart_warnings *w)
{
    uint8_t page[SMART_PAGE_BYTES];
    if (disk_command_nvme_health_log(fd, page) < 0)
        return NO_DATA;
    smart_add_nvme_log(w, page);
    return READ;
}

/* A disk that has stopped responding gets no further command. */
struct ata_disk {
    int fd;
    bool lost;
};

static bool succeeds(struct ata_disk *d, int rc)
{
    d->lost |= rc == -E_TIMEOUT;
    return rc == 0;
}

static bool read_page(struct ata_disk *d, enum ata_page which, uint8_t ret_page[SMART_PAGE_BYTES])
{
    return !d->lost && succeeds(d, disk_command_ata_read(d->fd, which, ret_page));
}

static bool read_registers(struct ata_disk *d, int (*command)(int fd, uint8_t *ret_sense),
                           struct ata_registers *ret_registers)
{
    uint8_t sense[DISK_COMMAND_SENSE_BYTES];
    return !d->lost && succeeds(d, command(d->fd, sense)) &&
           smart_parse_ata_sense(str_make(sense, sizeof sense), ret_registers);
}

static void read_endurance(struct ata_disk *d, bool general, struct smart_warnings *w)
{
    uint8_t page[SMART_PAGE_BYTES];
    if (read_page(d, general ? ATA_PAGE_LOG_DIRECTORY : ATA_PAGE_SMART_LOG_DIRECTORY, page) &&
        smart_ata_has_ssd_statistics(page) &&
        read_page(d, general ? ATA_PAGE_SSD_STATISTICS : ATA_PAGE_SMART_SSD_STATISTICS, page))
        smart_add_ata_ssd_statistics(w, page);
}

/* CHECK POWER MODE does not spin a disk up, but the other commands may. Many USB bridges return no
 * registers, and call every disk rotational. */
static enum reading read_ata(int fd, bool rotational, bool is_usb, struct smart_warnings *w)
{
    uint8_t page[SMART_PAGE_BYTES], thresholds[SMART_PAGE_BYTES] = {0};
    struct ata_disk d = {.fd = fd};
    struct ata_identity identity = {.is_ssd = !rotational, .redefines_pending = true};
    struct ata_registers registers;
    if (rotational && read_registers(&d, disk_command_ata_power_mode, &registers) &&
        smart_ata_is_asleep(registers))
        return SKIPPED;
    const bool identified =
        read_page(&d, ATA_PAGE_IDENTITY, page) && smart_parse_ata_identity(page, &identity);
    if (is_usb && !identified)
        return d.lost ? LOST : NO_DATA;
    if (read_registers(&d, disk_command_ata_smart_status, &registers))
        smart_add_ata_status(w, registers);
    bool has_data = read_page(&d, ATA_PAGE_ATTRIBUTES, page);
    if (has_data) {
        read_page(&d, ATA_PAGE_THRESHOLDS, thresholds);
        has_data = smart_add_ata_attributes(w, page, thresholds, identity);
    }
    if (has_data && identity.is_ssd)
        read_endurance(&d, identity.has_general_logs, w);
    if (d.lost)
        return LOST;
    return has_data ? READ : NO_DATA;
}

/* Some bridges hang on ATA commands until the kernel resets them. It blocks the commands for those
 * that it knows; any other is not tried again while it stays plugged in. */
static enum reading read_usb(const struct faults *f, const char *dir, int fd, bool rotational,
                             struct smart_warnings *w)
{
    const char *mark = faults_text(f, "%s/run/keelson-no-smart-%s-%s", f->root, sysfs_name(dir),
                                   sysfs_text(f->arena, dir, "diskseq"));
    if (file_exists(FILE_HERE, mark))
        return NO_DATA;
    const enum reading reading = read_ata(fd, rotational, true, w);
    if (reading == LOST)
        (void)!file_write_atomic(FILE_HERE, mark, STR(""), 0600, &(struct err){0});
    return reading;
}

static enum reading read_disk(const struct faults *f, const struct json *disk,
                              struct smart_warnings *w)
{
    struct arena *a = f->arena;
    const char *name = json_path_cstr(disk, "name"), *transport = json_path_cstr(disk, "transport");
    const char *dir = faults_text(f, "%s/sys/block/%s", f->root, name);
    const bool rotational = json_path_bool(disk, "rotational", false);
    CLEANUP_FD int fd = -1;
    if (cstr_eq(transport, "mmc")) {
        const struct str life_time = sysfs_bytes(a, dir, "device/life_time");
        smart_add_emmc(w, life_time, sysfs_bytes(a, dir, "device/pre_eol_info"));
        return life_time.n ? READ : NO_DATA;
    }
    if (json_path_bool(disk, "removable", false) && cstr_eq(transport, "usb"))
        return NO_DATA; /* a stick or a card reader */
    if (!transport[0] || cstr_eq(transport, "virtio") ||
        cstr_eq(sysfs_text(a, dir, "device/power/runtime_status"), "suspended") ||
        file_open_nonblocking(FILE_HERE, faults_text(f, "%s/dev/%s", f->root, name), &fd, NULL) < 0)
        return SKIPPED;
    if (cstr_eq(transport, "nvme"))
        return read_nvme(fd, w);
    if (cstr_eq(transport, "usb"))
        return read_usb(f, dir, fd, rotational, w);
    if (cstr_eq(transport, "sata") || cstr_eq(sysfs_text(a, dir, "device/vendor"), "ATA"))
        return read_ata(fd, rotational, false, w);
    return NO_DATA;
}

static void observe_disk(const struct faults *f, const struct json *d)
{
    struct smart_warnings w = {0};
    const enum reading reading = read_disk(f, d, &w);
    if (reading == READ || w.severity)
        faults_add(
            f, (struct observation){FINDING_DISK_WARNING, faults_disk_source(d), NULL, w.severity},
            "the disk %s reports wear or damage: %s. Copy its volumes, and replace it",
            faults_disk_label(f, d), w.text);
    else if (reading != SKIPPED)
        faults_add(f, (struct observation){FINDING_DISKS_NOT_WATCHED, "", NULL, 1}, "%s",
                   faults_disk_label(f, d));
}

/* One note for all of them, so that many such disks do not fill the list of findings. */
static void join_unwatched(const struct faults *f)
{
    char labels[FINDING_MESSAGE_BYTES] = "", epoch[17];
    int64_t count = 0;
    for (uint32_t i = 0; i < json_count(f->observations);) {
        const struct json *o = json_at(f->observations, i);
        if (!str_is(json_path_str(o, "reason"), FINDING_DISKS_NOT_WATCHED)) {
            i++;
            continue;
        }
        str_shorten_append(labels, sizeof labels, "%s%s", count++ ? ", " : "",
                           json_path_cstr(o, "message"));
        json_remove_at(f->observations, i);
    }
    STR_MUST_FORMAT(epoch, sizeof epoch, "%" PRIx64, str_hash_stable(str_of(labels)));
    faults_add(f, (struct observation){FINDING_DISKS_NOT_WATCHED, "disks", epoch, count},
               "these disks give no SMART data, so their wear is not watched: %s", labels);
    faults_make_note(f);
}

bool faults_observe_smart(const struct faults *f)
{
    const struct json *disks = faults_disks(f);
    struct faults_probe *probes = arena_alloc(f->arena, (json_count(disks) + 1) * sizeof *probes);
    size_t count = 0;
    for (const struct json *d = json_first(disks); d && probes; d = d->next)
        probes[count++] = (struct faults_probe){
            .observe = observe_disk,
            .subject = d,
            .source = faults_disk_source(d),
            .label = faults_text(f, "the disk %s", faults_disk_label(f, d)),
            .lock = faults_text(f, "%s/sys/block/%s", f->root, json_path_cstr(d, "name"))};
    const bool complete = faults_run_probes(f, probes, count);
    join_unwatched(f);
    return complete;
}
