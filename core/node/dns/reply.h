/*
 * Answers of the cluster's zone as messages. Where an external name leads out of the cluster, what it leads
 * to is put behind it, because a C library asks once and follows nothing by itself.
 */
#ifndef DNS_REPLY_H
#define DNS_REPLY_H

#include "node/dns/zone.h"

/* What a question waits for. */
struct reply_missing {
    char name[DNS_NAME_TEXT]; /* of which the records of the question's type are asked elsewhere */
};

/* Appends an answer of at most max_bytes. outside: the answer about the missing name, or {NULL, 0}.
 * 1: nothing was written, *ret_missing is to be asked first. -E_SYNTAX: outside is no answer to what
 * is missing; -E_NOMEM. */
int reply_write(const struct zone *z, const struct dns_query *q, struct str outside, size_t max_bytes,
                struct buf *out, struct reply_missing *ret_missing) MUST_CHECK;

#endif
