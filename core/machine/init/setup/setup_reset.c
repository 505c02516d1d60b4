/*
 * The setup step that completes a reset, before anything else uses the disk. The attribute that
 * calls for it is cleared last, so after a power cut it runs again. See setup.h.
 */
#include "controlplane/keys/disk_key.h"
#include "drivers/boot/disk_layout.h"
#include "drivers/boot/erase.h"
#include "kernel-glue/boot/disks.h"
#include "lib/base/log.h"
#include "lib/base/str_buffer.h"
#include "lib/port/credentials.h"
#include "lib/port/file.h"
#include "machine/config/config_sources.h"
#include "machine/config/disk_image/esp_secrets.h"
#include "machine/init/operations/kernel_arguments.h"
#include "machine/init/setup/setup_int.h"
#include "machine/install/volume.h"

/* Secrets that were imported are part of keelson.yaml, so they are kept with it, and so is the key
 * that they may be encrypted with. */
static int erase_state(const char *state, bool keep_configuration, struct err *err)
{
    static const char *const first[] = {"keys", "node", "lost+found", CONFIG_STORED_DIR};
    static const char *const nothing[] = {NULL}, *const imported[] = {CONFIG_IMPORTED_NAME, NULL};
    static const char *const kept[] = {CONFIG_STORED_DIR, DISK_KEY_DIR, "system", "lost+found",
                                       NULL};
    char path[START_PATH];
    int rc = 0;
    STR_MUST_FORMAT(path, sizeof path, "%s/" CONFIG_STORED_DIR "/" CONFIG_IMPORTED_NAME, state);
    const bool keep_imported = keep_configuration && file_exists(FILE_HERE, path);
    for (size_t i = 0; rc == 0 && i < sizeof first / sizeof first[0]; i++) {
        STR_MUST_FORMAT(path, sizeof path, "%s/%s", state, first[i]);
        rc = erase_directory(path, keep_imported ? imported : nothing, err);
    }
    STR_MUST_FORMAT(path, sizeof path, "%s/" DISK_KEY_DIR, state);
    if (rc == 0 && !keep_imported)
        rc = erase_directory(path, nothing, err);
    if (rc == 0)
        rc = erase_directory(state, keep_imported ? kept : kept + 2, err);
    if (rc == 0)
        rc = kernel_arguments_forget_failure(state, err);
    if (rc == 0 && !disks_discard_free_space(state))
        log_info("reset: the disk does not discard erased blocks");
    return rc;
}

/* The recovery key is no secret, but would make its owner an administrator of the next cluster. */
static bool is_erased(const void *keep_configuration, const char *path, bool secret)
{
    if (*(const bool *)keep_configuration)
        return strcasestr(path, "admin.kubeconfig") != NULL;
    return secret || str_eq_nocase(str_of(path), STR(RECOVERY_FILE));
}

/* No other step uses the ESP before the reset is complete. */
static int erase_esp(bool keep_configuration, struct err *err)
{
    CLEANUP_RAW_DISK struct raw_disk disk = {.fd = -1};
    struct gpt_partition partition;
    int rc = setup_open_boot_disk(&disk, RAW_DISK_WRITE, PARTITION_ESP, &partition, err);
    if (rc < 0)
        return rc;
    const struct fat_place esp = volume_of(&disk.io, &partition);
    rc = esp_secrets_erase(&esp, is_erased, &keep_configuration, err);
    return rc < 0 ? err_wrap(err, rc, PARTITION_ESP) : 0;
}

int setup_reset(struct setup *s, struct err *err)
{
    int rc = erase_state(s->in.directory, s->in.keep_configuration, err);
    if (rc == 0)
        rc = erase_esp(s->in.keep_configuration, err);
    return rc < 0 ? rc
                  : disk_layout_change_attributes(0,
                                                  STATE_ATTRIBUTE_IN_USE | STATE_ATTRIBUTE_RESET |
                                                      STATE_ATTRIBUTE_KEEP_CONFIGURATION,
                                                  err);
}
