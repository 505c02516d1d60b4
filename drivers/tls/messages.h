/*
 * Why a TLS connection failed, in the same words for each library. Each function sets `err` and
 * returns its code. `who` is "it" for the peer's own certificate, or names one of its issuers.
 */
#ifndef DRIVERS_TLS_MESSAGES_H
#define DRIVERS_TLS_MESSAGES_H

#include "lib/base/buf.h"

enum { TLS_NAME_TEXT = 160 }; /* a distinguished name in a message */

/* -E_UNAUTHORIZED */
int tls_error_expired(struct err *err, const char *who, int64_t not_after_s);
int tls_error_not_yet_valid(struct err *err, const char *who, int64_t not_before_s);
int tls_error_usage(struct err *err, const char *who, bool of_server);
int tls_error_authority(struct err *err, const char *issuer, const char *remark);
int tls_error_name(struct err *err, const char *name, const struct buf *names);

/* Adds a subject alternative name to the list for tls_error_name: a DNS name, or the 4 or 16 bytes
 * of an IP address. */
void tls_names_add(struct buf *names, struct str name, bool is_address);

/* -E_CLOSED: the peer sent this fatal alert (RFC 8446, section 6.2). */
int tls_error_alert(struct err *err, int description);

#endif
