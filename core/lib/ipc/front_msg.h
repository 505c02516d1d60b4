/*
 * What the roles front and control say to each other: HTTP requests one way, answers the other,
 * many at once, each under the message id of its stream (chosen by front, never used twice on one
 * link).
 *
 * Flow control: control has at most FRONT_WINDOW bytes of an answer on their way; front gives the
 * room back (WINDOW) as the client takes them. A slow client holds up its own stream only.
 * A few large responses at a time get a wide window, so that control and front wait less for each other.
 */
#ifndef LINK_FRONT_MSG_H
#define LINK_FRONT_MSG_H

#include "lib/base/limits.h"

enum front_msg_type {
    /* front -> control */
    FRONT_REQUEST = 1, /* METHOD, TARGET, (HEADER_NAME, HEADER_VALUE)*, peer fields */
    FRONT_BODY,        /* BYTES: a part of the request's body */
    FRONT_BODY_END,    /* the request is complete (always sent) */
    FRONT_CANCEL,      /* the client went away */
    FRONT_WINDOW,      /* VALUE: bytes of the answer that the client has taken */
    /* control -> front */
    FRONT_HEAD, /* VALUE: status, (HEADER_NAME, HEADER_VALUE)* */
    FRONT_DATA, /* BYTES */
    FRONT_END,
    FRONT_ABORT, /* the answer cannot be completed: the connection is closed */
    FRONT_PROXY, /* HOST, VALUE: port, [SERVER_NAME], TARGET, [PREFIX]: fetch the answer there */
    FRONT_GATHER, /* HOST, VALUE, SERVER_NAME of a kubelet that has a part of it; the last: TARGET */
    /* DATA with the bytes of the link's last DATA_KEPT, whatever stream that was for: an event crosses the
     * link once for all its watchers. */
    FRONT_DATA_AGAIN,
    /* Of no stream. BYTES: a part of the text of wire/revocation_list.h; VALUE: 1 with the last. */
    FRONT_REVOCATIONS,
    FRONT_HOLDER, /* HOLDER: the request has authenticated as another than its connection's */
    /* front -> control, of no stream. TARGET: a pool that has run short; PROBLEM: the message. */
    FRONT_PRESSURE,
    FRONT_DATA_KEPT, /* control -> front. DATA of at most FRONT_AGAIN_BYTES, which front keeps for DATA_AGAIN */
    /* control -> front. A PROXY whose stream stays: front sends CANCEL when it is over, and closes it at
     * ABORT or when control is gone. */
    FRONT_PROXY_GUARDED,
    /* These three: front_slots.h. */
    FRONT_SLOTS_OFFER, /* control -> front, of no stream. A descriptor */
    FRONT_DATA_SLOT,   /* control -> front. DATA whose VALUE bytes are in SLOT */
    FRONT_SLOTS_FREE,  /* front -> control, of no stream. VALUE: a bit for each slot */
};

enum front_msg_tag {
    FRONT_TAG_METHOD = 1,
    FRONT_TAG_TARGET,
    FRONT_TAG_HEADER_NAME, /* lower case; its value follows */
    FRONT_TAG_HEADER_VALUE,
    FRONT_TAG_USER, /* of an acceptable client certificate */
    FRONT_TAG_GROUP,
    FRONT_TAG_PROBLEM, /* a certificate was presented and is not acceptable: why */
    FRONT_TAG_ADDRESS,
    FRONT_TAG_BYTES,
    FRONT_TAG_VALUE,
    FRONT_TAG_HOST,
    FRONT_TAG_SERVER_NAME, /* empty: TLS, the certificate is not verified */
    FRONT_TAG_ISSUER, /* these three of the client's certificate, as in struct cert_info */
    FRONT_TAG_NOT_BEFORE,
    FRONT_TAG_NOT_AFTER,
    FRONT_TAG_FINGERPRINT, /* SHA-256 of the client's certificate, hex */
    FRONT_TAG_PREFIX,
    FRONT_TAG_PUBLIC_HASH, /* these two of the client's certificate, as in struct cert_info */
    FRONT_TAG_ISSUED,
    FRONT_TAG_UID, /* of the user, if the certificate has one */
    FRONT_TAG_HOLDER, /* wire/holder.h */
    FRONT_TAG_HAS_BODY,
    FRONT_TAG_CONNECTED, /* loop_now_ms when the connection was accepted */
    FRONT_TAG_CA, /* these three, and headers, in a PROXY: struct front_aggregated */
    FRONT_TAG_CERT,
    FRONT_TAG_KEY,
    FRONT_TAG_SLOT,
};

enum {
    FRONT_WINDOW_BYTES = 240 * 1024, /* with its framing it fits into a buffer of 256 KB */
    FRONT_WIDE_WINDOW_BYTES = 4 * FRONT_WINDOW_BYTES,
    FRONT_WIDE_STREAMS = 3, /* of one link */
    FRONT_CHUNK_BYTES = 63 * 1024, /* with its framing it fits into one message */
    FRONT_AGAIN_BYTES = 32 * 1024,
    FRONT_HEADERS = LIMIT_HEADER_COUNT,
    FRONT_GROUPS = 32
};

#endif
