/*
 * The files of the role keys that a restored cluster goes on with, as one text: for each "NAME SIZE"
 * on a line, its bytes, and the end of a line. The CA and the service-account keys; what replicas
 * and the store have for themselves is made anew, except that a rotated peer CA is part of the set
 * of CAs (ca_set.h).
 */
#ifndef KEYS_KEY_BUNDLE_H
#define KEYS_KEY_BUNDLE_H

#include "controlplane/keys/pki.h"

enum { KEY_BUNDLE_MOST = 40 * 1024 };

/* Appends the files that are there. */
int key_bundle_read(int dir_fd, struct buf *out, struct err *err) MUST_CHECK;
/* Writes them into a directory that has no others: -E_EXISTS when one is there with other content.
 * Nothing is written before all of the text is understood. */
int key_bundle_write(int dir_fd, struct str bundle, struct err *err) MUST_CHECK;
/* The CA that signs in the restored cluster. */
int key_bundle_ca(struct str bundle, struct pki_ca *ret_ca, struct err *err) MUST_CHECK;

#endif
