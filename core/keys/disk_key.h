/*
 * The disk key: 32 random bytes that only this machine's TPM can unseal, and that encrypt the
 * node's secret files (port/secret_file.h). It is stored twice, as disk-key/sealed and
 * disk-key/copy in the data directory, each as port/tpm.h returns it.
 *
 * A key is never replaced or given up while a file needs it.
 */
#ifndef KEYS_DISK_KEY_H
#define KEYS_DISK_KEY_H

#include "port/secret_file.h"
#include "port/tpm.h"

#define DISK_KEY_DIR "disk-key"
/* Holds the reason why a TPM is present but not used. */
#define DISK_KEY_PROBLEM_FILE DISK_KEY_DIR "/problem"

struct disk_key {
    bool present; /* false: the node runs without one */
    bool in_use;  /* there are encrypted files */
    uint8_t bytes[DISK_KEY_BYTES];
};

/* Unseals the key, or creates it. tpm.ops is NULL if there is no TPM; `absent` then says why. After
 * a failure, whose message has the remedy, the node must wait and try again. */
int disk_key_open(int data_fd, struct tpm tpm, const char *absent, struct disk_key *ret_key,
                  struct err *err) MUST_CHECK;

#endif
