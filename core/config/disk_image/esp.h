/* Where a disk image has its EFI system partition (UEFI specification 2.10, chapter 5). */
#ifndef CONFIG_DISK_IMAGE_ESP_H
#define CONFIG_DISK_IMAGE_ESP_H

#include "config/disk_image/fat.h"

/* For a GPT in sectors of 512 bytes. Fills at and size_bytes of a place whose disk and file are set, within the
 * file; -E_NOT_FOUND: there is none; -E_CORRUPT: it ends behind the file. */
int esp_find(struct fat_place *place, struct err *err) MUST_CHECK;

#endif
