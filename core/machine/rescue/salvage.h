/*
 * Recovers from an invalid keelson.yaml what the rescue port needs: the node's name and network,
 * the CA that it is to trust, and its passphrase. Pure.
 *
 * Each part is validated by itself, so a mistake elsewhere does not affect it. In a file that is
 * not YAML, the parts are found by their indentation.
 */
#ifndef RESCUE_SALVAGE_H
#define RESCUE_SALVAGE_H

#include "lib/base/buf.h"

/* Appends a valid keelson.yaml with the valid parts of name, ca, network, firewall, join.ca_hash
 * and join.role. -E_NOMEM. */
int salvage_configuration(struct str text, struct buf *out) MUST_CHECK;

/* Finds the value of recovery_passphrase in the first of these texts, of YAML or JSON, that has
 * one; or else that of backup.passphrase. It needs no valid syntax around the value.
 * *ret_passphrase points into a text, and is empty if there is none. -E_INVALID: the value is no
 * passphrase. */
int salvage_passphrase(const struct str *texts, size_t count,
                       struct str *ret_passphrase) MUST_CHECK;

#endif
