/*
 * Index of the Secrets that a kubelet needs to mount PersistentVolumes, by the claim that each
 * volume is bound to. The Secrets of a CSI driver's controller service are not among them.
 *
 * A volume that cannot be indexed for lack of memory is missing, so that less is granted.
 */
#ifndef API_AUTH_VOLUME_SECRETS_H
#define API_AUTH_VOLUME_SECRETS_H

#include "controlplane/store/store.h"

struct volume_secrets;

/* Reads the stored volumes, then follows them. */
int volume_secrets_new(struct store *store, struct volume_secrets **ret_index) MUST_CHECK;
void volume_secrets_free(struct volume_secrets *index);

/* claim: "NAMESPACE/NAME". */
bool volume_secrets_has(const struct volume_secrets *index, struct str claim,
                        struct str secret_namespace, struct str secret_name);

#endif
