/* What the kernel has recorded: errors of ext4, and how earlier boots ended. See faults.h. */
#include <inttypes.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "drivers/boot/crash_record.h"
#include "drivers/boot/shutdown_record.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/faults_int.h"
#include "drivers/host/inventory.h"
#include "kernel-glue/abi/path.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/fault_text.h"
#include "lib/port/file.h"

enum { DUMP_MAX_BYTES = 1024 * 1024 + 1, TEXT_BYTES = 8192 };

/* ---- shared ---- */

void faults_add(const struct faults *f, struct observation o, const char *fmt, ...)
{
    struct arena *a = f->arena;
    struct json *item = json_append(a, f->observations, json_new(a, JSON_OBJECT));
    char message[FINDING_MESSAGE_BYTES];
    va_list ap;
    va_start(ap, fmt);
    str_shorten_vformat(message, sizeof message, fmt, ap);
    va_end(ap);
    json_set_cstr(a, item, "reason", o.reason);
    json_set_cstr(a, item, "source", o.source);
    json_set_i64(a, item, "count", o.count);
    if (o.epoch)
        json_set_cstr(a, item, "epoch", o.epoch);
    if (o.count)
        json_set_cstr(a, item, "message", message);
}

void faults_make_note(const struct faults *f)
{
    json_set_bool(f->arena, json_at(f->observations, json_count(f->observations) - 1),
                  "acknowledged", true);
}

const char *faults_boot_id(const struct faults *f)
{
    return sysfs_text(f->arena, f->root, "proc/sys/kernel/random/boot_id");
}

const char *faults_text(const struct faults *f, const char *fmt, ...)
{
    char text[TEXT_BYTES];
    va_list ap;
    va_start(ap, fmt);
    const bool fits = str_vformat(text, sizeof text, fmt, ap);
    va_end(ap);
    const char *copy = fits ? arena_strdup(f->arena, text) : NULL;
    return copy ? copy : "";
}

/* Whether the disk, or a partition of it, is mounted as ext4 or is a half of a mirror. */
static bool has_mounted_ext4(const struct faults *f, const char *dir)
{
    bool found =
        file_exists(FILE_HERE, faults_text(f, "%s/sys/fs/ext4/%s", f->root, sysfs_name(dir)));
    for (const char *const *part =
             sysfs_list(f->arena, faults_text(f, "%s/sys/block/%s/%s*", f->root, sysfs_name(dir),
                                              sysfs_name(dir)));
         *part && !found; part++)
        found = file_exists(FILE_HERE,
                            faults_text(f, "%s/sys/fs/ext4/%s", f->root, sysfs_name(*part))) ||
                *sysfs_list(f->arena, faults_text(f, "%s/holders/md_*", *part));
    return found;
}

struct json *faults_disks(const struct faults *f)
{
    struct json *disks = json_new(f->arena, JSON_ARRAY);
    struct stat data = {0};
    stat(f->data_dir, &data);
    for (const struct json *d = json_first(inventory_disks(f->arena, f->root, data.st_dev)); d;
         d = d->next) {
        const char *dir = *sysfs_list(
            f->arena, faults_text(f, "%s/sys/block/%s", f->root, json_path_cstr(d, "name")));
        if (dir && (json_path_bool(d, "system", false) ||
                    (!disk_is_remote(dir) &&
                     (!json_path_bool(d, "removable", false) || has_mounted_ext4(f, dir)))))
            json_append(f->arena, disks, json_clone(f->arena, d));
    }
    return disks;
}

const char *faults_disk_source(const struct json *disk)
{
    return json_path_cstr(disk, json_get(disk, "serial") ? "serial" : "name");
}

const char *faults_disk_label(const struct faults *f, const struct json *disk)
{
    const char *name = json_path_cstr(disk, "name"), *model = json_path_cstr(disk, "model");
    const char *serial = json_path_cstr(disk, "serial");
    if (!model[0] && !serial[0])
        return name;
    return faults_text(f, "%s (%s%s%s%s)", name, model, model[0] && serial[0] ? ", " : "",
                       serial[0] ? "serial " : "", serial);
}

const char *faults_device_of(const struct faults *f, const char *directory)
{
    struct stat st;
    if (stat(directory, &st) < 0)
        return "";
    const char *dir = *sysfs_list(f->arena, faults_text(f, "%s/sys/dev/block/%u:%u", f->root,
                                                        major(st.st_dev), minor(st.st_dev)));
    return dir ? sysfs_name(dir) : "";
}

const char *faults_file_system_label(const struct faults *f, const char *directory,
                                     const char *name)
{
    const char *device = faults_device_of(f, directory);
    return faults_text(f, "the %s %s%s%s%s", name ? "data disk" : "file system of",
                       name ? name : directory, device[0] ? " (" : "", device,
                       device[0] ? ")" : "");
}

/* ---- ext4 ---- */

void faults_observe_ext4_errors(const struct faults *f, const char *directory, const char *name,
                                bool appliance)
{
    const char *dir = faults_text(f, "%s/sys/fs/ext4/%s", f->root, faults_device_of(f, directory));
    int64_t count;
    if (str_to_i64(str_of(sysfs_text(f->arena, dir, "errors_count")), &count) < 0)
        return;
    faults_add(f,
               (struct observation){FINDING_FILE_SYSTEM_ERRORS, directory,
                                    sysfs_text(f->arena, dir, "first_error_time"), count},
               "the kernel has found errors in %s. Copy its volumes, and %s",
               faults_file_system_label(f, directory, name),
               !appliance ? "then unmount it and run e2fsck -f"
               : name     ? "delete their pods, so that the node runs e2fsck"
                          : "reboot the node, which runs e2fsck");
}

/* ---- panics ---- */

enum { NODE_LOG = 3, DUMP_PLACES };

/* The appliance and systemd-pstore store a dump before they remove it, so in this order none is
 * missed. */
static const char *const *list_dumps(const struct faults *f, size_t place)
{
    static const char *const patterns[DUMP_PLACES] = {
        CRASH_RECORD_DIR "/dmesg-*", "/var/lib/systemd/pstore/*/dmesg.txt",
        "/var/lib/systemd/pstore/*/*/dmesg.txt", [NODE_LOG] = "/journal/boot-*.panic"};
    return sysfs_list(f->arena, faults_text(f, "%s%s", place == NODE_LOG ? f->data_dir : f->root,
                                            patterns[place]));
}

void faults_observe_panic(const struct faults *f)
{
    /* The kernel's dumps from before that are of another system. */
    const int64_t installed_s = path_birth_time_s(FILE_HERE, f->data_dir);
    int64_t newest_s = 0;
    const char *epoch = NULL, *reason = NULL;
    CLEANUP_FREE char *text = mem_alloc(DUMP_MAX_BYTES);
    for (size_t place = 0; text && place < DUMP_PLACES; place++)
        for (const char *const *path = list_dumps(f, place); *path; path++) {
            const int64_t time_s = file_time(FILE_HERE, *path);
            struct str line, why;
            size_t n;
            if (time_s < newest_s || (place != NODE_LOG && time_s < installed_s) ||
                file_read(FILE_HERE, *path, text, DUMP_MAX_BYTES, &n, NULL) < 0 ||
                !fault_text_panic(str_make(text, n), &line, &why))
                continue;
            newest_s = time_s;
            epoch = faults_text(f, "%016" PRIx64, str_hash_stable(line));
            reason = faults_text(f, "%.*s", (int)(why.n < 200 ? why.n : 200), why.p);
        }
    if (epoch)
        faults_add(f, (struct observation){FINDING_KERNEL_PANIC, "kernel", epoch, 1},
                   "an earlier boot ended in a kernel panic: %s. Read the end of that boot's "
                   "kernel log. If this "
                   "recurs, test the memory and the power supply",
                   reason);
}

/* A panic is a finding of its own. */
void faults_observe_shutdown(const struct faults *f, bool expects_power_loss)
{
    struct unclean_shutdown s;
    if (!shutdown_record_read(f->data_dir, &s))
        return;
    const bool is_unknown = s.cause == SHUTDOWN_UNKNOWN;
    if (s.cause == SHUTDOWN_WATCHDOG)
        faults_add(f, (struct observation){FINDING_UNCLEAN_SHUTDOWN, "watchdog", s.ended_id, 1},
                   "the machine hung, and its watchdog reset it. Read the end of that boot's log. "
                   "If this recurs, update the firmware and test the memory");
    faults_add(f,
               (struct observation){FINDING_UNCLEAN_SHUTDOWN, "power", s.ended_id,
                                    is_unknown && !expects_power_loss},
               "the machine was not shut down cleanly: it lost power, or was reset without a "
               "record of the cause. Check its power supply, and read the end of that boot's log. "
               "If it is switched off like this on purpose, set node.power_loss to note");
    if (expects_power_loss)
        faults_make_note(f);
    const bool is_noted = is_unknown && expects_power_loss && cstr_eq(s.next_id, faults_boot_id(f));
    faults_add(f, (struct observation){FINDING_POWER_LOSS, "power", s.ended_id, is_noted},
               "the machine was not shut down before this boot: it lost power or was reset");
    faults_make_note(f);
}

int64_t faults_fingerprint(const struct faults *f)
{
    uint64_t sum = faults_log_fingerprint(f);
    struct unclean_shutdown unclean;
    if (shutdown_record_read(f->data_dir, &unclean))
        sum += str_hash_stable(str_of(unclean.ended_id));
    for (const char *const *dir = sysfs_list(f->arena, faults_text(f, "%s/sys/fs/ext4/*", f->root));
         *dir; dir++) {
        const char *count = sysfs_text(f->arena, *dir, "errors_count");
        sum += cstr_eq(count, "0") ? 0 : str_hash_stable(str_of(count));
    }
    for (size_t place = 0; place < DUMP_PLACES; place++)
        for (const char *const *path = list_dumps(f, place); *path; path++)
            sum += str_hash_stable(str_of(*path));
    return (int64_t)(sum & INT64_MAX);
}
