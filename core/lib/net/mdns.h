/*
 * How a control-plane node is found on its LAN: DNS-SD (RFC 6763) over multicast DNS (RFC 6762).
 *
 *   _keelson._tcp.local.          PTR  INSTANCE._keelson._tcp.local.    INSTANCE: the node's name
 *   INSTANCE._keelson._tcp.local. SRV  port of the API at HOST.local.
 *   INSTANCE._keelson._tcp.local. TXT  "ca_hash=sha256:..." of the cluster's CA, and
 *                                      "member=ID:PORT": its replica of the store, if that has a port
 *   HOST.local.                   A, AAAA
 *
 * Nobody vouches for any of it: it says where to ask, never whom to believe.
 *
 * Sans-I/O: what is heard goes in, what is to be sent comes out, the caller tells the time. One
 * responder for each link, since each has addresses of its own.
 *
 *                            renamed <--- somebody else has the name
 *                               |              ^          ^
 *   start --> PROBING (3 probes, 250 ms apart) -+          |
 *               --> ANNOUNCING (2, 1 s apart) --> RUNNING -+ (probes again first)
 */
#ifndef WIRE_MDNS_H
#define WIRE_MDNS_H

#include "lib/net/dns.h"

#define MDNS_SERVICE "_keelson._tcp.local"
enum { MDNS_PORT = 5353, MDNS_MESSAGE = 9000, MDNS_LABEL = 64, MDNS_ADDRS = 8, MDNS_TEXT = 128 };

/* 224.0.0.251 or ff02::fb, with the port; link: interface index, for IPv6. */
struct net_addr mdns_group(uint8_t family, uint32_t link);

struct mdns_service {
    char instance[MDNS_LABEL]; /* labels: lower case, no dots */
    char host[MDNS_LABEL];     /* nobody else's: it is not probed for */
    char ca_hash[MDNS_TEXT - 8];
    uint16_t port;
    uint64_t member; /* 0: none */
    uint16_t peer_port;
    struct net_addr addrs[MDNS_ADDRS];
    size_t addr_count;
};

/* ---- who answers ---- */

enum mdns_state { MDNS_SILENT, MDNS_PROBING, MDNS_ANNOUNCING, MDNS_RUNNING };

struct mdns_responder {
    struct mdns_service service; /* instance: as it is called now */
    char wanted[MDNS_LABEL];     /* as it was to be called */
    enum mdns_state state;
    unsigned sent;     /* probes or announcements of this state */
    unsigned renamed;
    int64_t due_ms;    /* of the next one */
    unsigned asked;    /* records that somebody waits for, by bits */
    int64_t answer_ms; /* when they are to be sent */
    int64_t told_ms;   /* when any were sent last */
    unsigned direct;   /* answers to single askers that may still be given, */
    int64_t direct_ms; /* since then */
    uint32_t random;
};

/* Begins, or begins anew: a changed service is announced again. seed: differs between machines. */
void mdns_responder_start(struct mdns_responder *r, const struct mdns_service *s, int64_t now_ms, uint32_t seed);
/* A message that arrived on the link. What goes back to its sender alone is appended to reply. */
void mdns_responder_hear(struct mdns_responder *r, struct str message, const struct net_addr *from, int64_t now_ms,
                         struct buf *reply);
/* Appends at most one message for the group, whose turn it is. Returns when to call again: in how many
 * ms, or -1 when there is nothing ahead. */
int64_t mdns_responder_step(struct mdns_responder *r, int64_t now_ms, struct buf *out);
/* The message that takes everything back; the responder is silent from then on. */
void mdns_responder_stop(struct mdns_responder *r, struct buf *out);

/* ---- who asks, once, from a port of his own (RFC 6762, 5.1) ---- */

void mdns_question(struct buf *out, uint16_t id);
/* The service that an answer to that question is about. -E_NOT_FOUND: none, or not to that question;
 * -E_SYNTAX. */
int mdns_answer(struct str message, uint16_t id, struct mdns_service *ret_service) MUST_CHECK;

#endif
