/* The simulated disks and file systems. See sim.h. */
#ifndef TESTS_SIM_BOOT_STORAGE_H
#define TESTS_SIM_BOOT_STORAGE_H

#include "machine/install/volume.h"
#include "tests/sim/world/file_system.h"

#define FIRMWARE_FILE "start4.elf" /* on the ESP of a flashed disk */

enum { DISK_COUNT = 2, SECTOR_BYTES = 512, MIB = 1 << 20, EXTENTS_MAX = 1024 };

/* Of a device node, whose content is its path. */
struct device {
    struct sim_disk *disk; /* NULL: the inode is no device */
    uint64_t offset;       /* of a partition */
};

/* The list of all writes. The state partition's files are beside it, not in its sectors. */
struct sim_disk {
    struct gpt_disk io; /* without fault points */
    struct extent {
        uint64_t at, size;
        const char *data; /* NULL: zeros */
    } extents[EXTENTS_MAX];
    size_t count, flushed;
    struct sim_fs state;
    bool state_has_errors;
};

/* disk.c */
void disk_init(struct sim_disk *disk, uint64_t size_mib);
struct sim_disk *disk_booted(void);
const char *disk_path(const struct sim_disk *disk);
bool disk_partition(struct sim_disk *disk, const char *name, struct gpt_partition *ret_partition);
struct fat_place disk_esp(struct sim_disk *disk);
void disk_add_device(struct sim_disk *disk, unsigned partition, uint64_t offset);
struct device device_of(const struct inode *inode);

/* file_system.c. Paths are relative to `dir`, with or without a leading slash. */
struct str inode_content(struct inode *file);
void inode_flush(struct inode *inode);
void fs_flush(struct sim_fs *fs);
struct inode *fs_find(struct inode *dir, const char *path); /* NULL: there is none */
/* One atomic change of up to two names. A NULL inode removes a name. False: no such directory. */
bool fs_link(struct inode *dir, const char *path, struct inode *inode);
bool fs_rename(struct inode *dir, const char *from, const char *to, bool exchange);
struct inode *fs_create(struct inode *dir, const char *path, mode_t type);
/* These two create the directories that are missing. */
struct inode *fs_make_dirs(struct inode *dir, const char *path);
void fs_put(struct inode *dir, const char *path, struct str content);
/* Of the boot disk's state partition, mounted or not; empty: there is no such file. */
struct str state_file(const char *path);

/* kernel.c: stores the files of the mounted ESP in its sectors. */
void esp_write_back(void);

#endif
