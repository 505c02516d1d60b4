/* Commands that read a disk's health, sent to its open block device. They need root, and block. */
#ifndef KERNEL_GLUE_BOOT_DISK_COMMANDS_H
#define KERNEL_GLUE_BOOT_DISK_COMMANDS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/err.h"

enum { DISK_COMMAND_PAGE_BYTES = 512, DISK_COMMAND_SENSE_BYTES = 32 };

int disk_command_nvme_health_log(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES]) MUST_CHECK;

/* These two respond in registers, which the sense data has. The rest of it is zeros. */
int disk_command_ata_power_mode(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES]) MUST_CHECK;
int disk_command_ata_smart_status(int fd, uint8_t ret_sense[DISK_COMMAND_SENSE_BYTES]) MUST_CHECK;
int disk_command_ata_smart_data(int fd, uint8_t ret_page[DISK_COMMAND_PAGE_BYTES]) MUST_CHECK;

#endif
