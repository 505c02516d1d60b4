/*
 * What an installer copies: its boot disk or, after booting from the ISO or the network, the files
 * that image/media/mkinstaller has put into its root file system.
 */
#ifndef DRIVERS_INSTALL_INSTALL_SOURCE_H
#define DRIVERS_INSTALL_INSTALL_SOURCE_H

#include "drivers/install/raw_disk.h"

#define INSTALLER_DIR    "/installer"          /* has `system`, like a state partition, and `esp` */
#define INSTALLER_CONFIG "/run/installer.yaml" /* keelson.yaml, once it has been obtained */

bool install_source_is_memory(void);
bool install_source_is_iso(void);
/* Of an installer in memory: the size of the ESP to create. */
int install_source_esp_bytes(uint64_t *ret_bytes, struct err *err) MUST_CHECK;
/* Mounts the files for the ESP, for tree_unmount. */
int install_source_mount_esp(const char *where, struct err *err) MUST_CHECK;

/* Opens a CD or disk if it holds the installer ISO, and finds its ESP. Close it in any case. */
bool install_source_open_iso(struct raw_disk *disk, const char *device,
                             struct gpt_partition *ret_esp);

#endif
