/* keelson.yaml in a disk image, without mounting it. */
#ifndef CLI_CONFIG_IMAGE_H
#define CLI_CONFIG_IMAGE_H

#include "lib/base/buf.h"
#include "lib/base/str.h"
#include "lib/codec/backup_partition.h"

/* Puts yaml into the EFI system partition of the image at path, in place of what was there. On
 * failure the image's files are as they were. */
int config_image_put(const char *path, struct str yaml, struct err *err) MUST_CHECK;
/* Appends the image's keelson.yaml to out; nothing if it has none. */
int config_image_get(const char *path, struct buf *out, struct err *err) MUST_CHECK;
/* Creates or replaces a file beside keelson.yaml. */
int config_image_put_file(const char *path, const char *name, struct str content,
                          struct err *err) MUST_CHECK;
/* Puts a backup beside keelson.yaml if it fits, where releases up to 0.2.0 find it too, and
 * otherwise into a partition of its own. *ret_name: the value for `restore`. */
int config_image_put_backup(const char *path, const struct backup_partition_source *backup,
                            const char **ret_name, struct err *err) MUST_CHECK;
/* 1: it is an ISO. 0: it is a disk image. */
int config_image_is_iso(const char *path, struct err *err) MUST_CHECK;
/* -E_EXISTS: a machine has booted from the image. */
int config_image_check_unused(const char *path, struct err *err) MUST_CHECK;

#endif
