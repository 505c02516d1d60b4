/*
 * port/tpm.h on a TPM 2.0 (TCG TPM 2.0 Library, parts 2 and 3). The secret becomes a sealed data object
 * below the storage key that the chip derives from its owner's seed and a fixed template, so nothing is
 * stored in the chip. Neither has a password or a policy: what boots on this machine can open it, what
 * does not cannot. Sealed: the object's private and public part, each with its size (TPM2B).
 */
#ifndef DRIVERS_TPM_TPM_H
#define DRIVERS_TPM_TPM_H

#include "lib/port/tpm.h"

enum { TPM_MESSAGE_MOST = 4096 }; /* bytes of a command, and of an answer */

/* The way to the chip: one command, one answer. */
struct tpm_wire {
    int (*exchange)(void *ctx, struct str command, uint8_t answer[TPM_MESSAGE_MOST], size_t *ret_n, struct err *err);
    void (*done)(void *ctx);
    void *ctx;
};

/* Takes the wire over, also on failure. Asks nothing yet. */
int tpm_new(const struct tpm_wire *wire, struct tpm *ret_tpm) MUST_CHECK;
/* On /dev/tpmrm0, or a stream socket that takes commands as they are (swtpm). Takes fd over, also on
 * failure. */
int tpm_open(int fd, struct tpm *ret_tpm) MUST_CHECK;

#endif
