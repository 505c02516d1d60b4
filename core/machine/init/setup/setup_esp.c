/* The setup steps that read and write files of the boot disk's ESP. See setup.h. */
#include <time.h>
#include <unistd.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/boot/modules.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/mem.h"
#include "lib/base/str_buffer.h"
#include "lib/port/file.h"
#include "machine/init/operations/encryption.h"
#include "machine/init/setup/setup_int.h"
#include "machine/init/setup/setup_nocloud.h"
#include "machine/install/volume.h"

/* Held until the process exits. Otherwise a write could unmount the ESP under the step that reads
 * an invalid keelson.yaml again, which would then find no file and use the defaults. */
static int lock_esp(struct err *err)
{
    int fd, rc = file_open_append(FILE_HERE, "/run/esp.lock", 0600, &fd, err);
    if (rc < 0)
        return rc;
    return lockf(fd, F_LOCK, 0) < 0 ? err_set_errno(err, "lock the ESP") : 0;
}

/* A step that changes the boot slots has the partition exclusively. */
static int mount_when_free(bool read_only, struct err *err)
{
    enum { TRIES = 100, PAUSE_US = 100 * 1000 };
    for (int left = TRIES;; usleep(PAUSE_US)) {
        const int rc = disks_mount(DEVICE_ESP, "vfat", "/esp", read_only, "umask=0077", err);
        if (rc != -E_BUSY || !--left)
            return rc;
    }
}

int setup_mount_esp(bool read_only, struct err *err)
{
    static const char *const modules[] = {"vfat", "nls_cp437", "nls_ascii", NULL};
    if (lock_esp(err) < 0)
        return -(err->code = E_IO);
    if (disks_detach("/esp") == 0)
        log_info("a step that was killed had left the ESP mounted");
    if (modules_load(modules, err) < 0 || mount_when_free(read_only, err) < 0)
        return -(err->code = E_IO);
    return 0;
}

int setup_config_esp(struct setup *s, struct err *err)
{
    if (!file_exists(FILE_HERE, "/dev/keelson"))
        return err_set(err, E_NOT_FOUND, "this node runs without a disk");
    int fd = -1, rc = setup_mount_esp(true, err);
    if (rc < 0)
        return rc;
    setup_recovery_copy();
    rc = file_open(FILE_HERE, "/esp/keelson.yaml", &fd, err);
    /* Read to memory: the ESP is let go before anything of it is looked at. */
    if (rc == 0) {
        CLEANUP_FREE char *text = mem_alloc(CONFIG_TEXT_MOST);
        size_t n = 0;
        rc = text ? file_read_fd(fd, text, CONFIG_TEXT_MOST, &n, err)
                  : err_set(err, E_NOMEM, "out of memory");
        close(fd);
        fd = -1;
        if (rc == 0)
            rc = file_memory("keelson.yaml", str_make(text, n), &fd, err);
        if (text)
            mem_wipe(text, CONFIG_TEXT_MOST);
    }
    int released = disks_detach("/esp");
    if (released < 0)
        log_warn("/esp: %s", err_text(released));
    if (rc == -E_NOT_FOUND && setup_nocloud_find(err) < 0)
        return -E_IO;
    return rc < 0 ? rc : setup_parse_config(s, fd, "keelson.yaml", err);
}

int setup_esp_write(const char *name, struct str content, struct err *err)
{
    char path[START_PATH];
    int rc = setup_mount_esp(false, err);
    if (rc < 0)
        return rc;
    STR_MUST_FORMAT(path, sizeof path, "/esp/%s", name);
    rc = file_write_atomic(FILE_HERE, path, content, 0600, err);
    int released = disks_detach("/esp");
    return rc < 0 ? rc : released;
}

int setup_open_boot_disk(struct raw_disk *disk, enum raw_disk_access access, const char *name,
                         struct gpt_partition *ret_partition, struct err *err)
{
    struct gpt table;
    int rc = raw_disk_open(disk, DEVICE_DISK, access, err);
    if (rc == 0 && (rc = gpt_read(&disk->io, &table, err)) == 0 &&
        !gpt_find(&table, name, ret_partition))
        rc = err_set(err, E_IO, "it has no partition %s", name);
    return rc < 0 ? err_wrap(err, rc, "the boot disk") : 0;
}

/* Not through the kernel's FAT driver, after which a power cut can leave an empty file or none.
 * Both are valid, and would make the node start a cluster of its own. */
int setup_esp_put_config(struct str text, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct gpt_partition esp;
    int rc = lock_esp(err);
    if (rc < 0 || (rc = setup_open_boot_disk(&disk, RAW_DISK_WRITE, PARTITION_ESP, &esp, err)) < 0)
        return rc;
    struct fat_place place = volume_of(&disk.io, &esp);
    return fat_put(&place, "keelson.yaml", text, (int64_t)time(NULL), err);
}

int setup_deliver_esp(struct setup *s, struct err *err)
{
    CLEANUP_FREE char *text = mem_alloc(CONFIG_TEXT_MOST);
    size_t n;
    if (!text)
        return err_set(err, E_NOMEM, "out of memory");
    int rc = file_read_fd(s->fd, text, CONFIG_TEXT_MOST, &n, err);
    if (rc == 0)
        rc = file_write_atomic(FILE_HERE, KUBECONFIG_IS_NEW_FILE, STR(""), 0600, err);
    if (rc == 0)
        rc = setup_esp_write("admin.kubeconfig", str_make(text, n), err);
    mem_wipe(text, CONFIG_TEXT_MOST);
    return rc;
}

int setup_open_esp(struct setup *s, struct err *err)
{
    char path[START_PATH + 8];
    int fd = -1, rc = setup_mount_esp(true, err);
    if (rc < 0)
        return rc;
    if (!str_format(path, sizeof path, "/esp/%s", s->in.path))
        return err_set(err, E_LIMIT, "the path of the backup is too long: %s", s->in.path);
    rc = file_open(FILE_HERE, path, &fd, err);
    if (rc == 0)
        imsg_put_fd(s->result, fd); /* lives until this process ends */
    int released = disks_detach("/esp");
    return rc < 0 ? rc : released;
}
