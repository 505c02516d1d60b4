/* What disks say about themselves. See faults.h. */
#include "drivers/boot/sysfs.h"
#include "drivers/host/faults_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/boot/disk_commands.h"
#include "lib/codec/smart.h"
#include "lib/port/file.h"

static bool read_nvme(int fd, struct smart_warnings *w)
{
    uint8_t page[SMART_PAGE_BYTES];
    if (disk_command_nvme_health_log(fd, page) < 0)
        return false;
    smart_add_nvme_log(w, page);
    return true;
}

/* CHECK POWER MODE does not spin a disk up, but the SMART commands do. */
static bool read_ata(int fd, bool rotational, struct smart_warnings *w)
{
    uint8_t sense[DISK_COMMAND_SENSE_BYTES], page[SMART_PAGE_BYTES];
    const struct str bytes = str_make(sense, sizeof sense);
    struct ata_registers registers;
    if (rotational && (disk_command_ata_power_mode(fd, sense) < 0 ||
                       !smart_parse_ata_sense(bytes, &registers) || smart_ata_is_asleep(registers)))
        return false;
    if (disk_command_ata_smart_status(fd, sense) == 0 && smart_parse_ata_sense(bytes, &registers))
        smart_add_ata_status(w, registers);
    if (disk_command_ata_smart_data(fd, page) < 0)
        return w->severity > 0;
    smart_add_ata_attributes(w, page, rotational);
    return true;
}

/* False: its health is unknown. Some USB bridges hang on ATA commands, so none gets them. */
static bool read_disk(const struct faults *f, const struct json *disk, struct smart_warnings *w)
{
    struct arena *a = f->arena;
    const char *name = json_path_cstr(disk, "name"), *transport = json_path_cstr(disk, "transport");
    const char *device = faults_text(f, "%s/sys/block/%s/device", f->root, name);
    const bool is_nvme = cstr_eq(transport, "nvme");
    const bool is_ata =
        cstr_eq(transport, "sata") ||
        (cstr_eq(transport, "scsi") && cstr_eq(sysfs_text(a, device, "vendor"), "ATA"));
    CLEANUP_FD int fd = -1;
    if (cstr_eq(transport, "mmc")) {
        smart_add_emmc(w, sysfs_bytes(a, device, "life_time"),
                       sysfs_bytes(a, device, "pre_eol_info"));
        return true;
    }
    if (!(is_nvme || is_ata) ||
        cstr_eq(sysfs_text(a, device, "power/runtime_status"), "suspended") ||
        file_open_nonblocking(FILE_HERE, faults_text(f, "%s/dev/%s", f->root, name), &fd, NULL) < 0)
        return false;
    return is_nvme ? read_nvme(fd, w) : read_ata(fd, json_path_bool(disk, "rotational", false), w);
}

static void observe_disk(const struct faults *f, const struct json *d)
{
    struct smart_warnings w = {0};
    if (read_disk(f, d, &w))
        faults_add(
            f, (struct observation){FINDING_DISK_WARNING, faults_disk_source(d), NULL, w.severity},
            "the disk %s reports wear or damage: %s. Copy its volumes, and replace it",
            faults_disk_label(f, d), w.text);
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
    return faults_run_probes(f, probes, count);
}
