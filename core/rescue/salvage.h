/*
 * Recovers from an invalid keelson.yaml what the rescue port needs: the node's name and network,
 * and the CA that it is to trust. Pure.
 *
 * Each part is validated by itself, so a mistake elsewhere does not affect it. In a file that is
 * not YAML, the parts are found by their indentation.
 */
#ifndef RESCUE_SALVAGE_H
#define RESCUE_SALVAGE_H

#include "base/buf.h"

/* Appends a valid keelson.yaml with the valid parts of name, ca, network, firewall, join.ca_hash
 * and join.role. -E_NOMEM. */
int salvage_configuration(struct str text, struct buf *out) MUST_CHECK;

#endif
