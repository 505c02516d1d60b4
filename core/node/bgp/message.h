/*
 * Messages of BGP-4 (RFC 4271) with capabilities (5492): IPv4 and IPv6 unicast (4760), AS numbers
 * of four bytes (6793), graceful restart (4724), route refresh (2918); communities (1997). Pure.
 * Of an UPDATE only the frame is checked here; update.h reads the rest.
 */
#ifndef BGP_MESSAGE_H
#define BGP_MESSAGE_H

#include "lib/base/buf.h"
#include "lib/port/net_prefix.h"

enum { BGP_MESSAGE_MOST = 4096, BGP_COMMUNITIES = 16 };
enum bgp_type { BGP_OPEN = 1, BGP_UPDATE, BGP_NOTIFICATION, BGP_KEEPALIVE, BGP_ROUTE_REFRESH };
enum bgp_family { BGP_IPV4 = 1, BGP_IPV6 = 2 }; /* their AFIs, and bits of a set */

enum bgp_error { /* code and subcode */
                 BGP_NOT_SYNCHRONIZED = 0x101,
                 BGP_BAD_LENGTH,
                 BGP_BAD_TYPE,
                 BGP_BAD_OPEN = 0x200,
                 BGP_BAD_VERSION,
                 BGP_BAD_AS,
                 BGP_BAD_IDENTIFIER,
                 BGP_BAD_PARAMETER,
                 BGP_BAD_HOLD_TIME = 0x206,
                 BGP_BAD_ATTRIBUTES = 0x301,
                 BGP_BAD_NETWORK = 0x30a,
                 BGP_HOLD_EXPIRED = 0x400,
                 BGP_UNEXPECTED = 0x500,
                 BGP_CEASE = 0x600,
                 BGP_TOO_MANY_PREFIXES,
                 BGP_SHUTDOWN = 0x602,
                 BGP_COLLISION = 0x607,
                 BGP_OUT_OF_RESOURCES,
};

struct bgp_open {
    uint32_t as, identifier;
    uint16_t hold_s;
    unsigned families;
    bool four_byte_as, graceful;
    uint16_t restart_s;
    bool restarted;     /* only written */
    unsigned restarts;  /* only read: the families that graceful restart covers */
    unsigned preserved; /* those whose forwarding state has survived */
};

struct bgp_notification {
    unsigned error;
    struct str data;
};

struct bgp_message {
    enum bgp_type type;
    struct bgp_open open;
    struct bgp_notification notification;
    struct str withdrawn, attributes, reachable; /* the fields of an UPDATE */
    unsigned refresh;                            /* a family, or 0 for one that we do not have */
};

struct bgp_path {
    uint32_t as;
    bool internal, four_byte_as; /* of the peer */
    uint32_t communities[BGP_COMMUNITIES];
    size_t community_count;
};

/* The size of the first message; 0 while it is not whole; -E_SYNTAX, with what the peer is to be
 * told in m->notification. */
int bgp_read(struct str stream, struct bgp_message *m) MUST_CHECK;
const char *bgp_error_text(unsigned error);

void bgp_write_open(struct buf *out, const struct bgp_open *o);
void bgp_write_keepalive(struct buf *out);
void bgp_write_notification(struct buf *out, const struct bgp_notification *n);
void bgp_write_route(struct buf *out, const struct net_prefix *to, const struct net_addr *next_hop,
                     const struct bgp_path *path);
/* to NULL: the mark that all routes of the family have been sent. */
void bgp_write_withdrawal(struct buf *out, enum bgp_family family, const struct net_prefix *to);

#endif
