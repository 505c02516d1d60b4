/* The steps of setup.c that live in files of their own. Each returns 0 or -E_* with err. */
#ifndef INIT_SETUP_SETUP_INT_H
#define INIT_SETUP_SETUP_INT_H

#include "drivers/install/raw_disk.h"
#include "machine/init/setup/setup.h"

enum { CONFIG_TEXT_MOST = 768 * 1024 }; /* of keelson.yaml, and of admin.kubeconfig */

int setup_config_file(struct setup *s, struct err *err) MUST_CHECK;
int setup_config_esp(struct setup *s, struct err *err) MUST_CHECK;
int setup_deliver(struct setup *s, struct err *err) MUST_CHECK;
int setup_deliver_esp(struct setup *s, struct err *err) MUST_CHECK;
int setup_open_esp(struct setup *s, struct err *err) MUST_CHECK;
int setup_open_backup(struct setup *s, struct err *err) MUST_CHECK;
int setup_restore_keys(struct setup *s, struct err *err) MUST_CHECK;
int setup_restore_store(struct setup *s, struct err *err) MUST_CHECK;
int setup_modules(struct setup *s, struct err *err) MUST_CHECK;
int setup_state(struct setup *s, struct err *err) MUST_CHECK;
int setup_disk(struct setup *s, struct err *err) MUST_CHECK;
int setup_check(struct setup *s, struct err *err) MUST_CHECK;
int setup_reset(struct setup *s, struct err *err) MUST_CHECK;
int setup_mark_in_use(struct setup *s, struct err *err) MUST_CHECK;
int setup_boot_partition(struct setup *s, struct err *err) MUST_CHECK;
int setup_nics(struct setup *s, struct err *err) MUST_CHECK;
int setup_pod_modules(struct setup *s, struct err *err) MUST_CHECK;
int setup_system(struct setup *s, struct err *err) MUST_CHECK;
int setup_links(struct setup *s, struct err *err) MUST_CHECK;
int setup_kernel(struct setup *s, struct err *err) MUST_CHECK;
int setup_firewall(struct setup *s, struct err *err) MUST_CHECK;
int setup_trim(struct setup *s, struct err *err) MUST_CHECK;
int setup_trial_watchdog(struct setup *s, struct err *err) MUST_CHECK;
int setup_trial_begin(struct setup *s, struct err *err) MUST_CHECK;
int setup_arguments(struct setup *s, struct err *err) MUST_CHECK;
int setup_seed(struct setup *s, struct err *err) MUST_CHECK;
int setup_config_salvage(struct setup *s, struct err *err) MUST_CHECK;
int setup_panic_record(struct setup *s, struct err *err) MUST_CHECK;
int setup_panic_log(struct setup *s, struct err *err) MUST_CHECK;
int setup_host(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_find(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_fetch(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_save(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_select(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_write(struct setup *s, struct err *err) MUST_CHECK;
int setup_install_boot(struct setup *s, struct err *err) MUST_CHECK;
/* Sets `disks` to those that an installer in memory could select: path, model, serial, sizeBytes,
 * content as text, `usable`, and `hasData` if installing needs install.wipe. */
int setup_install_list_disks(struct arena *a, struct json *result, struct err *err) MUST_CHECK;

int setup_recovery_done(struct setup *s, struct err *err) MUST_CHECK;
/* While the ESP is mounted. A failure is logged: the node boots regardless. */
void setup_recovery_copy(void);

/* At /esp. Never -E_NOT_FOUND, which callers take to mean that a file is absent. */
int setup_mount_esp(bool read_only, struct err *err) MUST_CHECK;
/* Replaces a file in the root directory of the ESP. */
int setup_esp_write(const char *name, struct str content, struct err *err) MUST_CHECK;
/* Replaces keelson.yaml there, atomically also across a power cut. text is not empty. */
int setup_esp_put_config(struct str text, struct err *err) MUST_CHECK;
/* Opens the boot disk and finds a partition by its name. Close it also after a failure. */
int setup_open_boot_disk(struct raw_disk *disk, enum raw_disk_access access, const char *name,
                         struct gpt_partition *ret_partition, struct err *err) MUST_CHECK;
/* keelson.yaml, already open, parsed after all rights are gone; file: its name in messages. */
int setup_parse_config(struct setup *s, int fd, const char *file, struct err *err) MUST_CHECK;

#endif
