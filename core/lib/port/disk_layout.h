/* The names and sizes of the appliance's partitions. See drivers/boot/disk_layout.h. */
#ifndef PORT_DISK_LAYOUT_H
#define PORT_DISK_LAYOUT_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/base/arch.h"

#define PARTITION_ESP   "KEELSON-ESP"
#define PARTITION_STATE "KEELSON-STATE"
#define PARTITION_BOOT  "KEELSON-BOOT"

/* With 512-byte sectors. Up to release 0.2.0, the ESP had 34 MiB on amd64. */
enum { DISK_MIN_MIB = 512, DISK_ESP_MIB = ARCH_IS_ARM64 ? 80 : 50, DISK_BOOT_MIB = 64 };

/* Only disks with such sectors have KEELSON-BOOT: systemd-boot 257 cannot read the partition table
 * of others. Their ESP is large enough for both slots, because FAT32 has a minimum of clusters. */
enum { DISK_BOOT_SECTOR_BYTES = 512 };

/* Whether a disk without KEELSON-BOOT has both slots on its ESP, and so never gets one. A large ESP
 * is the remedy for firmware that hides that partition from systemd-boot. */
static inline bool disk_esp_has_both_slots(unsigned sector_bytes, uint64_t esp_bytes)
{
    return sector_bytes != DISK_BOOT_SECTOR_BYTES || esp_bytes >= (uint64_t)2 * DISK_BOOT_MIB << 20;
}

/* The size of a backup's partition on the node's disk. KEELSON-BOOT later moves into its place, and
 * so must fit there. */
static inline uint64_t disk_backup_bytes(uint64_t needed_bytes)
{
    const uint64_t min = (uint64_t)DISK_BOOT_MIB << 20;
    return needed_bytes > min ? needed_bytes : min;
}

/* A GPT attribute of KEELSON-STATE: the node has been part of a cluster. It is kept outside the
 * file system so that a node can tell lost state from a first boot. */
#define STATE_ATTRIBUTE_IN_USE (1ULL << 48)
/* A reset has begun: the next boot erases the state and, unless the second is set, keelson.yaml. */
#define STATE_ATTRIBUTE_RESET              (1ULL << 49)
#define STATE_ATTRIBUTE_KEEP_CONFIGURATION (1ULL << 50)

#endif
