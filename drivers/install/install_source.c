/* See install_source.h. */
#include "drivers/install/install_source.h"

#include <unistd.h>

#include "drivers/boot/disk_layout.h"
#include "drivers/install/tree_copy.h"
#include "kernel-glue/boot/disks.h"
#include "lib/port/file.h"

#define PARTITION_ISO "KEELSON-ISO"

enum { ISO_GPT_SECTOR_BYTES = 512 }; /* also on a CD */

bool install_source_is_memory(void)
{
    return file_exists(FILE_HERE, INSTALLER_DIR);
}

bool install_source_is_iso(void)
{
    return file_exists(FILE_HERE, INSTALLER_DIR "/iso");
}

int install_source_esp_bytes(uint64_t *ret_bytes, struct err *err)
{
    char text[32];
    size_t n;
    int rc = file_read(FILE_HERE, INSTALLER_DIR "/esp-bytes", text, sizeof text, &n, err);
    if (rc == 0 && str_to_u64(str_trim(str_make(text, n)), ret_bytes) < 0)
        return err_set(err, E_CORRUPT, INSTALLER_DIR "/esp-bytes is malformed");
    return rc;
}

int install_source_mount_esp(const char *where, struct err *err)
{
    if (!install_source_is_memory())
        return tree_mount(DEVICE_ESP, "vfat", where, true, err);
    int fd, rc = file_make_dir(FILE_HERE, where, 0700, (uid_t)-1, &fd, err);
    if (rc < 0)
        return rc;
    close(fd);
    return disks_bind(INSTALLER_DIR "/esp", where, err);
}

bool install_source_open_iso(struct raw_disk *disk, const char *device,
                             struct gpt_partition *ret_esp)
{
    struct gpt table;
    if (raw_disk_open(disk, device, RAW_DISK_READ, NULL) < 0)
        return false;
    disk->io.sectors *= disk->io.sector_bytes / ISO_GPT_SECTOR_BYTES;
    disk->io.sector_bytes = ISO_GPT_SECTOR_BYTES;
    return gpt_read(&disk->io, &table, NULL) == 0 && gpt_find(&table, PARTITION_ISO, ret_esp);
}
