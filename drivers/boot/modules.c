/* See modules.h. */
#include "drivers/boot/modules.h"

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "drivers/boot/sysfs.h"
#include "drivers/boot/tool.h"
#include "lib/base/map.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "lib/port/kernel_names.h"

#define TRIED_FILE "/run/keelson-modaliases"
enum { ARENA_BYTES = 32 << 20, TRIED_BYTES = 1 << 20, BATCH = 256, ROUNDS_MAX = 8 };

static const char *module_dir(struct arena *a)
{
    struct utsname system;
    const char *dir =
        uname(&system) == 0 ? arena_printf(a, "/lib/modules/%s", system.release) : NULL;
    return dir ? dir : "/lib/modules";
}

/* Most aliases have no module, and many drivers find that a device is not theirs: hence `quiet`. */
static int modprobe(const char *const *words, bool quiet, struct err *err)
{
    if (!file_exists(FILE_HERE, "/proc/modules"))
        return 0;
    while (*words) {
        const char *argv[BATCH + 4] = {"/sbin/modprobe", quiet ? "-abq" : "-ab", "--"};
        for (size_t n = 0; n < BATCH && *words; n++)
            argv[3 + n] = *words++;
        int status = tool_run_logged(argv, err);
        if (status < 0 || (status > 0 && !quiet))
            return status < 0 ? status : -E_IO;
    }
    return 0;
}

int modules_load(const char *const *names, struct err *err)
{
    return modprobe(names, false, err);
}

/* From a device's `uevent`: the MMC and auxiliary buses have no file `modalias`. "": it has none.
 */
static const char *alias_in(struct arena *a, const char *path)
{
    const char *text = sysfs_text(a, "", path);
    const char *field = strstr(text, "MODALIAS=");
    if (!field)
        return "";
    field += strlen("MODALIAS=");
    const char *alias = arena_printf(a, "%.*s", (int)strcspn(field, "\n"), field);
    return alias ? alias : "";
}

/* Loads for the uevent files that match the patterns. Returns how many aliases were new. */
static int load_round(struct arena *a, const char *const *patterns, struct map *tried,
                      struct buf *record, struct err *err)
{
    glob_t files = {0};
    int count = 0, rc = 0;
    for (const char *const *pattern = patterns; *pattern; pattern++)
        if (glob(*pattern, pattern == patterns ? 0 : GLOB_APPEND, NULL, &files) == GLOB_NOSPACE)
            rc = -E_NOMEM;
    const char **aliases = arena_zalloc(a, (files.gl_pathc + 1) * sizeof *aliases);
    for (size_t i = 0; aliases && rc == 0 && i < files.gl_pathc; i++) {
        const char *alias = alias_in(a, files.gl_pathv[i]);
        if (!alias[0] || map_get(tried, str_of(alias)))
            continue;
        rc = map_set(tried, str_of(alias), tried, NULL);
        aliases[count++] = alias;
        if (record)
            buf_printf(record, "%s\n", alias);
    }
    globfree(&files);
    if (!aliases || rc < 0)
        return err_set(err, E_NOMEM, "out of memory");
    rc = modprobe(aliases, true, err);
    return rc < 0 ? rc : count;
}

static int load_matching(struct arena *a, const char *const *patterns, struct buf *record,
                         struct err *err)
{
    struct map tried;
    struct str line, rest = record ? buf_str(record) : STR("");
    int rc = 1;
    map_init(&tried);
    while (rc > 0 && str_split(&rest, '\n', &line))
        if (line.n && map_set(&tried, line, &tried, NULL) < 0)
            rc = err_set(err, E_NOMEM, "out of memory");
    for (int round = 0; round < ROUNDS_MAX && rc > 0; round++)
        rc = load_round(a, patterns, &tried, record, err);
    map_done(&tried, NULL);
    return rc < 0 ? rc : 0;
}

int modules_load_for_pci_device(const char *dir, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    arena_init(&a, ARENA_BYTES);
    /* virtio and VMD controllers have a bus of their own. */
    const char *patterns[] = {arena_printf(&a, "%s/uevent", dir),
                              arena_printf(&a, "%s/virtio*/uevent", dir),
                              arena_printf(&a, "%s/pci1*/1*/uevent", dir), NULL};
    if (!patterns[0] || !patterns[1] || !patterns[2])
        return err_set(err, E_NOMEM, "out of memory");
    return load_matching(&a, patterns, NULL, err);
}

int modules_load_for_all_devices(struct err *err)
{
    static const char *const patterns[] = {"/sys/bus/*/devices/*/uevent",
                                           "/sys/class/dmi/id/uevent", NULL};
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf record;
    size_t n;
    arena_init(&a, ARENA_BYTES);
    buf_init(&record, 2 * TRIED_BYTES);
    char *text = buf_reserve(&record, TRIED_BYTES);
    if (text && file_read(FILE_HERE, TRIED_FILE, text, TRIED_BYTES, &n, NULL) == 0)
        buf_commit(&record, n);
    int rc = load_matching(&a, patterns, &record, err);
    return rc < 0 ? rc : file_write_atomic(FILE_HERE, TRIED_FILE, buf_str(&record), 0600, err);
}

void modules_forget_tried(void)
{
    unlink(TRIED_FILE);
}

/* A line of modules.devname: "tun net/tun c10:200". */
static int create_node(const char *line, struct err *err)
{
    char name[64], path[80], type;
    unsigned major_number, minor_number;
    if (sscanf(line, "%*[^# ] %63s %c%u:%u", name, &type, &major_number, &minor_number) != 4)
        return 0;
    STR_MUST_FORMAT(path, sizeof path, "/dev/%s", name);
    char *slash = strrchr(path, '/');
    *slash = 0;
    mkdir(path, 0755);
    *slash = '/';
    /* As with udev: these two check the caller's rights themselves. */
    mode_t mode = cstr_eq(name, "net/tun") || cstr_eq(name, "fuse") ? 0666 : 0600;
    dev_t number = makedev(major_number, minor_number);
    if ((mknod(path, (type == 'b' ? S_IFBLK : S_IFCHR) | mode, number) < 0 && errno != EEXIST) ||
        chmod(path, mode) < 0)
        return err_set_errno(err, "%s", path);
    return 0;
}

int modules_create_static_nodes(struct err *err)
{
    CLEANUP_ARENA struct arena a;
    struct str line;
    int rc = 0;
    arena_init(&a, ARENA_BYTES);
    struct str rest = sysfs_bytes(&a, module_dir(&a), "modules.devname");
    while (rc == 0 && str_split(&rest, '\n', &line)) {
        const char *text = arena_strndup(&a, line.p, line.n);
        rc = text ? create_node(text, err) : err_set(err, E_NOMEM, "out of memory");
    }
    return rc;
}

static bool is_in_use(struct arena *a, const char *root, const char *name)
{
    const char *dir = arena_printf(a, "%s/sys/module/%s", root, name);
    const char *holders = arena_printf(a, "%s/sys/module/%s/holders/*", root, name);
    const char *devices = arena_printf(a, "%s/sys/module/%s/drivers/*/*/driver", root, name);
    int64_t users;
    if (!dir || !holders || !devices ||
        str_to_i64(str_of(sysfs_text(a, dir, "refcnt")), &users) < 0)
        return false;
    for (const char *const *holder = sysfs_list(a, holders); *holder; holder++)
        users--;
    return users > 0 || *sysfs_list(a, devices);
}

/* These bind to the chipset by themselves, and only report errors. The EDAC drivers for Xeons
 * bring the last two along. */
static bool is_monitor(const char *name)
{
    return str_ends(str_of(name), STR("_edac")) || cstr_eq(name, "nfit") ||
           cstr_eq(name, "libnvdimm");
}

void modules_list_in_use(const char *root, struct buf *out)
{
    static const char *const patterns[] = {"lib/modules/*/*.ko*", "lib/modules/*/updates/*.ko*"};
    CLEANUP_ARENA struct arena a;
    char name[MODULE_NAME_BYTES];
    arena_init(&a, ARENA_BYTES);
    for (size_t i = 0; i < sizeof patterns / sizeof patterns[0]; i++)
        for (const char *const *path =
                 sysfs_list(&a, arena_printf(&a, "%s/%s", root, patterns[i]) ?: "");
             *path; path++) {
            const char *file = sysfs_name(*path);
            if (module_name(str_make(file, strcspn(file, ".")), name) && !is_monitor(name) &&
                is_in_use(&a, root, name))
                buf_printf(out, " %s", name);
        }
}

bool modules_is_loaded(const char *name)
{
    char path[sizeof "/sys/module/" + MODULE_NAME_BYTES];
    STR_MUST_FORMAT(path, sizeof path, "/sys/module/%s", name);
    return file_exists(FILE_HERE, path);
}
