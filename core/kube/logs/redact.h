/*
 * Removes credentials from text that leaves the node. Keelson logs only a Linux host's code for the
 * rescue page, but its messages quote other programs, and privileged pods can write to the kernel's
 * log. Recognized are:
 *
 *   bootstrap tokens        abcdef.0123456789abcdef; the ID stays
 *   JSON Web Tokens         eyJ...
 *   URLs                    the user and password before the @
 *   Bearer X, Basic X
 *   NAME=X                  if NAME ends in password, passwd, passphrase, secret, token, key or
 *                           login-code
 *   PEM private keys        from their BEGIN line to the end of the text's line
 *
 * Pure, and linear in the text.
 */
#ifndef LOGS_REDACT_H
#define LOGS_REDACT_H

#include "lib/base/buf.h"

#define REDACTED "[redacted]"

void redact_append(struct buf *out, struct str text);

#endif
