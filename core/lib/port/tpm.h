/*
 * A TPM 2.0: seals a few bytes so that they can be opened with the same chip alone. Calls block,
 * with a real chip for up to a second.
 */
#ifndef PORT_TPM_H
#define PORT_TPM_H

#include "lib/base/buf.h"

enum { TPM_SECRET_MOST = 128, TPM_SEALED_MOST = 1024 }; /* bytes */

struct tpm_ops {
    /* Appends at most TPM_SEALED_MOST bytes. -E_PERM: its owner has set a password; -E_IO. */
    int (*seal)(void *ctx, struct str secret, struct buf *out, struct err *err);
    /* Appends the secret. -E_INVALID: another chip has sealed it, or this one before it was cleared;
     * or it was altered. -E_PERM, -E_IO. */
    int (*unseal)(void *ctx, struct str sealed, struct buf *out, struct err *err);
    void (*done)(void *ctx);
};

struct tpm {
    const struct tpm_ops *ops; /* NULL: this machine has none */
    void *ctx;
};

#endif
