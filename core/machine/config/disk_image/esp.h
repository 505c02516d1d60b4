/* The partition table of a disk image with 512-byte sectors: where its EFI system partition is. */
#ifndef CONFIG_DISK_IMAGE_ESP_H
#define CONFIG_DISK_IMAGE_ESP_H

#include "lib/codec/backup_partition.h"
#include "machine/config/disk_image/fat.h"

/* Fills at and size_bytes of a place whose disk and file are set. -E_NOT_FOUND: there is no ESP;
 * -E_CORRUPT: it ends beyond the file. */
int esp_find(struct fat_place *place, struct err *err) MUST_CHECK;
/* -E_EXISTS: a machine has booted from the image, so it may have state. */
int esp_check_unused(struct fat_place *place, struct err *err) MUST_CHECK;
/* Gives the disk and its partitions new GUIDs, so that a machine can tell it from other copies of
 * the image. A disk that has booted keeps them: a boot entry may name them. */
int esp_renew_guids(struct fat_place *place, struct err *err) MUST_CHECK;
/* 1: the image is an ISO, which passes on no file of its ESP but keelson.yaml. 0: it is not. */
int esp_is_of_iso(struct fat_place *place, struct err *err) MUST_CHECK;
/* Enlarges the image by a backup's partition, or replaces the one that it has. A failure leaves an
 * image that had none as it was. */
int esp_append_backup(struct fat_place *place, const struct backup_partition_source *backup,
                      struct err *err) MUST_CHECK;

#endif
