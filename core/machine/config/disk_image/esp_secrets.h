/*
 * The files of a boot partition that may hold secrets, in any directory:
 *
 *   - YAML files, kubeconfigs and recovery-passphrase.txt, also with an editor's suffix
 *   - under any name: backups, and text with a private key, a token or a passphrase
 *
 * All other files belong to firmware, boot loaders or the owner, and are never touched.
 */
#ifndef CONFIG_DISK_IMAGE_ESP_SECRETS_H
#define CONFIG_DISK_IMAGE_ESP_SECRETS_H

#include "machine/config/disk_image/fat.h"

/* Appends their paths to out, each followed by '\n'. */
int esp_secrets_list(const struct fat_place *esp, struct buf *out, struct err *err) MUST_CHECK;
/* Removes the selected files, secret or not, and overwrites all free space, which also holds their
 * earlier versions. If this is interrupted, repeating it completes it. Returns how many there were.
 * `secret` tells whether the file is one of the above. */
int esp_secrets_erase(const struct fat_place *esp,
                      bool (*select)(const void *ctx, const char *path, bool secret),
                      const void *ctx, struct err *err) MUST_CHECK;

#endif
