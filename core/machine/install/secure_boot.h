/*
 * Predicts whether firmware with Secure Boot will start a kernel image (UEFI 2.10, chapter 32).
 * When it refuses one, the machine may wait in its boot menu until someone resets it.
 *
 * This protects availability only, and verifies no signature: the firmware does that.
 */
#ifndef INSTALL_SECURE_BOOT_H
#define INSTALL_SECURE_BOOT_H

#include "lib/base/str.h"

/* db and dbx are the firmware's signature lists. A list matches if it has the image's Authenticode
 * digest, or a certificate that is part of a signature of that digest. -E_FORBIDDEN unless db
 * matches and dbx does not. */
int secure_boot_check(struct str file, struct str db, struct str dbx, struct err *err) MUST_CHECK;

#endif
