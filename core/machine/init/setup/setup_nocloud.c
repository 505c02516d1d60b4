/* See setup_nocloud.h. */
#include "machine/init/setup/setup_nocloud.h"

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/sysfs.h"
#include "drivers/install/guest_disks.h"
#include "drivers/install/raw_disk.h"
#include "drivers/install/tree_copy.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/init/console.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_layers.h"
#include "machine/install/nocloud.h"

#define MOUNT_DIR "/run/keelson-nocloud/volume"

enum { ARENA_BYTES = 8 << 20, NOTES_BYTES = 64 << 10 };

static const char *type_of(const char *device)
{
    char head[NOCLOUD_HEAD_BYTES];
    return nocloud_volume_type(guest_disks_read_head(device, head, sizeof head));
}

static bool is_partition_of(const char *device, const char *disk)
{
    char path[2 * BLOCK_PATH];
    return str_format(path, sizeof path, "/sys/block/%s/%s", sysfs_name(disk),
                      sysfs_name(device)) &&
           file_exists(FILE_HERE, path);
}

/* mformat and hybrid ISOs describe the whole volume as a partition too. The partition is preferred,
 * because a disk keeps the label of a former file system when it is partitioned. */
int setup_nocloud_find(struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_RAW_DISK struct raw_disk disk;
    struct gpt_partition state;
    const char *found = NULL;
    arena_init(&a, ARENA_BYTES);
    int rc = setup_open_boot_disk(&disk, RAW_DISK_READ, PARTITION_STATE, &state, err);
    if (rc < 0 || (state.attributes & STATE_ATTRIBUTE_IN_USE) ||
        (rc = guest_disks_load_drivers(err)) < 0)
        return rc;
    for (const char *const *device = guest_disks_list(&a); *device; device++) {
        if (!type_of(*device))
            continue;
        if (found && !is_partition_of(*device, found))
            return err_set(err, E_CONFLICT, "both %s and %s are cidata volumes: detach one", found,
                           *device);
        found = *device;
    }
    if (a.failed)
        return err_set(err, E_NOMEM, "out of memory");
    return found ? block_device_link(DEVICE_NOCLOUD, found, err) : 0;
}

static int read_files(struct arena *a, struct str *files, struct buf *notes, struct err *err)
{
    for (int file = 0; file < NOCLOUD_FILE__COUNT; file++) {
        const char *name = nocloud_file_name((enum nocloud_file)file);
        char path[sizeof MOUNT_DIR + 32], *text = arena_alloc(a, CONFIG_TEXT_MOST);
        size_t n;
        STR_MUST_FORMAT(path, sizeof path, MOUNT_DIR "/%s", name);
        int rc = text ? file_read(FILE_HERE, path, text, CONFIG_TEXT_MOST, &n, NULL) : -E_NOMEM;
        if (rc == 0)
            files[file] = str_make(text, n);
        else if (rc == -E_TOO_LARGE && (file == NOCLOUD_META_DATA || file == NOCLOUD_VENDOR_DATA))
            buf_printf(notes, "%s: ignored: the limit is %d KiB\n", name, CONFIG_TEXT_MOST / 1024);
        else if (rc == -E_TOO_LARGE)
            return err_set(err, E_TOO_LARGE, "%s: the limit is %d KiB", name,
                           CONFIG_TEXT_MOST / 1024);
        else if (rc != -E_NOT_FOUND)
            return err_set(err, -rc, "%s: %s", name, err_text(rc));
    }
    return 0;
}

int setup_nocloud_read(struct setup *s, struct err *err)
{
    CLEANUP_ARENA struct arena a;
    CLEANUP_BUF struct buf config, notes;
    struct str files[NOCLOUD_FILE__COUNT] = {0};
    arena_init(&a, ARENA_BYTES);
    buf_init(&config, CONFIG_TEXT_MOST - 1);
    buf_init(&notes, NOTES_BYTES);
    const char *type = type_of(DEVICE_NOCLOUD);
    if (!type)
        return err_set(err, E_IO, "it is gone: attach it, or restart the machine to do without");
    int fd, rc = tree_mount(DEVICE_NOCLOUD, type, MOUNT_DIR, true, err);
    if (rc < 0 || (rc = tree_unmount(MOUNT_DIR, read_files(&a, files, &notes, err), err)) < 0 ||
        (rc = setup_confine_parser(err)) < 0 ||
        (rc = nocloud_convert(files, &config, &notes, err)) < 0 ||
        (rc = file_memory("keelson.yaml", buf_str(&config), &fd, err)) < 0)
        return rc;
    for (struct str rest = buf_str(&notes), line; rest.n && str_split(&rest, '\n', &line);)
        log_warn("the cidata volume: " STR_FMT, STR_ARG(line));
    char details[CONSOLE_DETAILS_BYTES];
    str_shorten(details, sizeof details, buf_str(&notes));
    step_result_put(s->result, &(struct boot_result){.details = str_of(details)});
    imsg_put_fd(s->result, fd);
    return 0;
}

int setup_nocloud_write(struct setup *s, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_TEXT_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read_fd(s->fd, text, CONFIG_TEXT_MOST, &n, err);
    return rc < 0 ? rc : setup_esp_put_config(str_make(text, n), err);
}
