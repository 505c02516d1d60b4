/* Commands that read a disk's health, sent to its open block device. They need root, and block. */
#ifndef KERNEL_GLUE_BOOT_DISK_COMMANDS_H
#define KERNEL_GLUE_BOOT_DISK_COMMANDS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

enum { DISK_COMMAND_PAGE_BYTES = 512, DISK_COMMAND_SENSE_BYTES = 32 };

int disk_command_nvme_health_log(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES]) MUST_CHECK;

/* An ATA command fails with -E_TIMEOUT if it was lost on its way, or its response was. */

/* These two respond in registers, which the sense data has. The rest of it is zeros. */
int disk_command_ata_power_mode(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES]) MUST_CHECK;
int disk_command_ata_smart_status(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES]) MUST_CHECK;

enum ata_page {
    ATA_PAGE_IDENTITY,
    ATA_PAGE_ATTRIBUTES,
    ATA_PAGE_THRESHOLDS,
    ATA_PAGE_LOG_DIRECTORY,
    ATA_PAGE_SSD_STATISTICS,
    ATA_PAGE_SMART_LOG_DIRECTORY, /* the same two, for a disk without general purpose logging */
    ATA_PAGE_SMART_SSD_STATISTICS,
};

int disk_command_ata_read(int fd, enum ata_page which,
                          uint8_t ret_page[DISK_COMMAND_PAGE_BYTES]) MUST_CHECK;

#endif
