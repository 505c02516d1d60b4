/* What a node's configuration says about its disk key, for root processes that hold the key. */
#ifndef INIT_SETUP_DISK_SETTINGS_H
#define INIT_SETUP_DISK_SETTINGS_H

#include "controlplane/keys/disk_passphrase.h"
#include "machine/config/config_sources.h"

struct disk_settings {
    bool sealing_off;
    bool is_worker;
    char recovery_passphrase[CONFIG_PASSPHRASE], backup_passphrase[CONFIG_PASSPHRASE]; /* or "" */
    char previous_passphrase[CONFIG_PASSPHRASE];                                       /* or "" */
};

void disk_settings_done(struct disk_settings *s);
#define CLEANUP_DISK_SETTINGS __attribute__((cleanup(disk_settings_done)))

/* Parses in a child without rights, which closes key_fd unless that is -1. imported: the secrets
 * that sources->file lacks (machine/config/config_import.h), or empty. */
int disk_settings_read(const struct config_sources *sources, struct str imported, int key_fd,
                       struct disk_settings *ret_settings, struct err *err) MUST_CHECK;
/* The one that is to unlock the disk. It points into s. */
struct disk_passphrase disk_settings_passphrase(const struct disk_settings *s);
/* Stores that passphrase for the key in key_fd. A failure is logged; status.encryption shows it. */
void disk_settings_apply(const char *data_dir, const struct config_sources *sources,
                         struct str imported, int key_fd);
/* Reads the file in memory that holds the disk key. */
int disk_settings_read_key(int key_fd, uint8_t ret_key[DISK_KEY_BYTES], struct err *err) MUST_CHECK;

#endif
