/*
 * The API server's key and certificate. A browser's exception is for one exact certificate, so both
 * are a function of the CA, the names and the current period: each front process gets the same,
 * also after a restart, and nothing is stored. Only the holder of the CA's key can derive them.
 */
#ifndef KEYS_API_IDENTITY_H
#define KEYS_API_IDENTITY_H

#include "controlplane/keys/pki.h"

/* Appends both as PEM. The certificate ends a year after the period began. Wipe out_key. */
int api_identity_derive(const struct pki_ca *ca, const struct pki_subject *subject, int64_t now_s,
                        struct buf *out_cert, struct buf *out_key, struct err *err) MUST_CHECK;

#endif
