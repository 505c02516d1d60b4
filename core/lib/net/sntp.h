/*
 * SNTP requests and responses (RFC 4330). A request carries a random nonce in place of the client's
 * time, and the response must echo it, so an off-path sender cannot set the clock.
 */
#ifndef WIRE_SNTP_H
#define WIRE_SNTP_H

#include "lib/base/err.h"
#include "lib/base/str.h"

enum { SNTP_BYTES = 48, SNTP_PORT = 123 };

enum sntp_status {
    SNTP_OK,
    SNTP_RATE,           /* kiss code RATE: poll less often */
    SNTP_DENY,           /* kiss codes DENY and RSTR: stop polling */
    SNTP_UNSYNCHRONIZED, /* the server has no usable time */
};

struct sntp_response {
    enum sntp_status status;
    /* With SNTP_OK: */
    int64_t time_ns;  /* since 1970, at the moment the response arrived */
    int64_t error_ns; /* half of the network delay: the max error of time_ns against the server */
};

void sntp_request(uint64_t nonce, unsigned char ret_message[SNTP_BYTES]);
/* round_trip_ns: from sending the request to receiving this message.
 * -E_SYNTAX: not a response to the request with this nonce. */
int sntp_parse(struct str message, uint64_t nonce, int64_t round_trip_ns,
               struct sntp_response *ret_response) MUST_CHECK;

#endif
