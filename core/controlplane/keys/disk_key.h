/*
 * The disk key: 32 random bytes that encrypt the node's secret files (lib/port/secret_file.h).
 * These files of the data directory hold it:
 *
 *   disk-key/sealed, disk-key/copy   sealed by the TPM, as lib/port/tpm.h returns it
 *   disk-key/recovery                under the recovery passphrase (disk_passphrase.h)
 *   disk-key/plain                   in clear text, followed by its SHA-256. Only if sealing was
 *                                    turned off after files had been encrypted
 *
 * A key is never replaced or given up while a file needs it. The sealed copies are replaced only
 * with one that the TPM has just unsealed, so a TPM that is absent for a while finds its own again.
 */
#ifndef KEYS_DISK_KEY_H
#define KEYS_DISK_KEY_H

#include "lib/port/secret_file.h"
#include "lib/port/tpm.h"

#define DISK_KEY_DIR        "disk-key"
#define DISK_KEY_PLAIN_FILE DISK_KEY_DIR "/plain"
/* Holds the reason why a TPM that is present, or was, is not used. */
#define DISK_KEY_PROBLEM_FILE DISK_KEY_DIR "/problem"

struct disk_key {
    bool present; /* false: the node runs without one */
    bool in_use;  /* there are encrypted files */
    uint8_t bytes[DISK_KEY_BYTES];
};

struct disk_key_options {
    struct tpm tpm;     /* ops is NULL if there is none */
    const char *absent; /* why there is none */
    bool sealing_off;
    /* Tried if the TPM does not unseal the key. */
    const uint8_t *unlocked;   /* the key, as disk_passphrase_unlock has returned it; or NULL */
    struct str passphrases[2]; /* may be empty */
};

/* Opens the key, or creates it. One that the TPM did not unseal is sealed again if that is
 * possible. After a failure, whose message has the remedy, the node must wait and try again. */
int disk_key_open(int data_fd, const struct disk_key_options *o, struct disk_key *ret_key,
                  struct err *err) MUST_CHECK;
/* Only reads. False: DISK_KEY_PLAIN_FILE is missing or damaged. */
bool disk_key_load_plain(int data_fd, uint8_t ret_key[DISK_KEY_BYTES]);

#endif
