/*
 * What e2fsck has left in lost+found. See faults.h. A volume is affected if the log names it, or if
 * a lost file still counts toward its quota.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "drivers/boot/ext4_tools.h"
#include "drivers/boot/sysfs.h"
#include "drivers/host/faults_int.h"
#include "kernel-glue/abi/path.h"
#include "kernel-glue/abi/quota.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/codec/fault_text.h"
#include "lib/port/data_disk.h"
#include "lib/port/file.h"

enum { OPENED_FILES_MAX = 10000, NAMED_VOLUMES_BYTES = 480 };

struct lost {
    int64_t count;
    struct map projects; /* the keys are uint32_t */
    struct str log;      /* its end */
    const char *epoch;   /* NULL: there is no log */
};

static uint32_t project_of(int dir_fd, const char *name)
{
    CLEANUP_FD int fd = -1;
    struct stat st;
    return path_stat_cached(dir_fd, name, &st) == 0 &&
                   (S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)) &&
                   path_open_plain(dir_fd, name, O_RDONLY | O_NONBLOCK, true, &fd) == 0
               ? quota_project(fd)
               : 0;
}

static void read_log(const struct faults *f, int dir_fd, struct lost *l)
{
    CLEANUP_FD int fd = -1;
    struct stat st;
    if (path_open_plain(dir_fd, EXT4_REPAIR_LOG, O_RDONLY | O_NONBLOCK, true, &fd) < 0 ||
        fstat(fd, &st) < 0)
        return;
    const off_t size = st.st_size < EXT4_REPAIR_LOG_BYTES ? st.st_size : EXT4_REPAIR_LOG_BYTES;
    char *text = arena_alloc(f->arena, (size_t)size + 1);
    const ssize_t n = text ? pread(fd, text, (size_t)size, st.st_size - size) : -1;
    l->log = str_make(text, n > 0 ? (size_t)n : 0);
    l->epoch = faults_text(f, "%" PRId64 ".%ld", (int64_t)st.st_mtim.tv_sec, st.st_mtim.tv_nsec);
}

static void read_entries(const struct faults *f, DIR *dir, struct lost *l)
{
    for (const char *name; (name = path_next_name(dir));) {
        if (cstr_eq(name, EXT4_REPAIR_LOG)) {
            read_log(f, dirfd(dir), l);
            continue;
        }
        const uint32_t project = ++l->count <= OPENED_FILES_MAX ? project_of(dirfd(dir), name) : 0;
        if (project && map_set(&l->projects, str_make(&project, sizeof project), l, NULL) < 0)
            f->arena->failed = true;
    }
}

/* ". Affected volumes: A, B", or "". */
static void name_volumes(const struct faults *f, const char *directory, bool is_data_disk,
                         const struct lost *l, char ret_text[NAMED_VOLUMES_BYTES])
{
    const char *pattern = faults_text(f, "%s/%s", directory,
                                      is_data_disk ? DATA_DISK_DIRECTORY_PREFIX "*" : "volumes");
    ret_text[0] = 0;
    for (const char *const *parent = sysfs_list(f->arena, pattern); *parent; parent++) {
        CLEANUP_FD int fd = -1;
        DIR *dir =
            file_open_dir(FILE_HERE, *parent, &fd, NULL) == 0 ? path_open_dir(fd, ".") : NULL;
        for (const char *name; dir && (name = path_next_name(dir));) {
            const uint32_t project = project_of(fd, name);
            if (map_get(&l->projects, str_make(&project, sizeof project)) ||
                fault_text_names_path(l->log,
                                      str_of(faults_text(f, "/%s/%s", sysfs_name(*parent), name))))
                str_shorten_append(ret_text, NAMED_VOLUMES_BYTES, "%s%s",
                                   ret_text[0] ? ", " : ". Affected volumes: ", name);
        }
        if (dir)
            closedir(dir);
    }
}

void faults_observe_repair(const struct faults *f, const char *directory, const char *name)
{
    CLEANUP_FD int fd = -1;
    struct lost l = {0};
    char volumes[NAMED_VOLUMES_BYTES] = "";
    DIR *dir = file_open_dir(FILE_HERE, directory, &fd, NULL) == 0 ? path_open_dir(fd, "lost+found")
                                                                   : NULL;
    if (!dir)
        return;
    read_entries(f, dir, &l);
    closedir(dir);
    if (l.count || l.epoch)
        name_volumes(f, directory, name != NULL, &l, volumes);
    faults_add(
        f, (struct observation){FINDING_REPAIR, directory, l.epoch, l.count + (l.epoch != NULL)},
        "e2fsck has repaired %s, and files may be missing%s. %s/lost+found has %" PRId64
        " recovered %s%s. "
        "Check the volumes' data, and restore what is missing from there or from a backup",
        faults_file_system_label(f, directory, name), volumes, directory, l.count,
        l.count == 1 ? "file" : "files", l.epoch ? " and the log" : "");
    map_done(&l.projects, NULL);
}

static void observe_data_disk(const struct faults *f, const struct json *directory)
{
    faults_observe_repair(f, json_cstr(directory), directory->key.p);
}

bool faults_observe_data_disk_repairs(const struct faults *f, const struct json *directories)
{
    struct faults_probe *probes =
        arena_alloc(f->arena, (json_count(directories) + 1) * sizeof *probes);
    size_t count = 0;
    for (const struct json *d = json_first(directories); d && probes; d = d->next) {
        const char *device = faults_device_of(f, json_cstr(d));
        probes[count++] = (struct faults_probe){
            .observe = observe_data_disk,
            .subject = d,
            .source = json_cstr(d),
            .label = faults_file_system_label(f, json_cstr(d), d->key.p),
            .lock = device[0] ? faults_text(f, "%s/sys/class/block/%s", f->root, device) : ""};
    }
    return faults_run_probes(f, probes, count);
}
