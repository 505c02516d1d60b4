/* Operations on what a stolen disk would give away (docs/security/encryption-at-rest.md). */
#ifndef INIT_OPERATIONS_ENCRYPTION_H
#define INIT_OPERATIONS_ENCRYPTION_H

#include "machine/init/operations/operations.h"

/* Exists from when admin.kubeconfig is written to the ESP until the next boot, or until somebody
 * has changed the configuration through the API. Its owner may not have fetched it before that. */
#define KUBECONFIG_IS_NEW_FILE "/run/kubeconfig-is-new"

/* Arguments: {offlineRestart}. Result: the status.encryption of a NodeMachine. */
int operation_encryption_status(struct operation_call *call, struct err *err) MUST_CHECK;
/* Arguments: {passphrase}. Gives the supervisor the disk key. -E_FORBIDDEN: it is wrong. */
int operation_unlock(struct operation_call *call, struct err *err) MUST_CHECK;
/* Makes this node write the newest stored format. -E_AGAIN while its release is on trial. */
int operation_raise_format(struct operation_call *call, struct err *err) MUST_CHECK;
/*
 * Moves the secrets of keelson.yaml to the state partition, removes the ESP's other files that
 * hold secrets, and overwrites its free space. Safe to repeat after a power cut. -E_AGAIN
 * while a release or a configuration is on trial. Result: {changed}.
 */
int operation_remove_boot_secrets(struct operation_call *call, struct err *err) MUST_CHECK;

#endif
