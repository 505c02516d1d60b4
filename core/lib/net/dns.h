/*
 * DNS messages (RFC 1035, EDNS0 of RFC 6891): reading queries and answers, writing answers.
 * Sans-I/O. Names are handled as text: labels joined by dots, lower case, without the final dot;
 * the root is "". A label may hold any bytes (RFC 2181, 11). A dot, a backslash and whatever is
 * not printable ASCII are written \DDD (RFC 1035, 5.1), so a dot in the text always separates labels.
 */
#ifndef WIRE_DNS_H
#define WIRE_DNS_H

#include "lib/base/arena.h"
#include "lib/base/buf.h"
#include "lib/port/net.h"

enum {
    DNS_NAME_BYTES = 255, /* longest name in a message */
    DNS_NAME_TEXT = 1024, /* longest name as text, with its NUL */
    DNS_UDP_PLAIN = 512, /* largest answer without EDNS0 */
};

enum dns_type {
    DNS_A = 1, DNS_NS = 2, DNS_CNAME = 5, DNS_SOA = 6, DNS_PTR = 12, DNS_TXT = 16, DNS_AAAA = 28,
    DNS_SRV = 33, DNS_OPT = 41, DNS_ANY = 255
};
enum dns_rcode { DNS_NOERROR = 0, DNS_FORMERR = 1, DNS_SERVFAIL = 2, DNS_NXDOMAIN = 3, DNS_NOTIMP = 4, DNS_REFUSED = 5,
                 DNS_BADVERS = 16 /* only in a response to EDNS */ };

struct dns_query {
    uint16_t id, type, class;
    uint8_t opcode;
    bool recursion_desired, checking_disabled, authentic_data;
    bool edns, dnssec_ok;
    uint8_t edns_version;
    uint16_t udp_size; /* what the asker takes; at least DNS_UDP_PLAIN */
    char name[DNS_NAME_TEXT];
    struct str question; /* the question's bytes as sent, to be echoed (also its case) */
};
/* -E_SYNTAX: malformed, or not exactly one question; -E_BAD_REQUEST: an answer, not a query. In
 * both cases ret_query->id is set when there were two bytes. */
int dns_query_parse(struct str message, struct dns_query *ret_query) MUST_CHECK;

struct dns_record { /* what we write; owner "" with same_owner: the question's name */
    const char *owner; /* NULL: the question's name */
    enum dns_type type;
    uint32_t ttl_s;
    struct net_addr addr;  /* A, AAAA */
    const char *target;    /* CNAME, PTR, SRV, NS; SOA: primary server */
    const char *mail;      /* SOA */
    const char *text;      /* TXT, at most 255 bytes */
    uint16_t priority, weight, port; /* SRV */
    uint32_t serial, minimum_s;      /* SOA */
    struct str raw; /* the data as it goes on the wire, in place of the fields above; p NULL: none */
    bool unique; /* multicast: whoever knows others of this name and type forgets them (RFC 6762, 10.2) */
};
struct dns_answer {
    enum dns_rcode rcode;
    bool authoritative, recursion_available;
    bool truncated; /* more is known elsewhere: TC is set in any case */
    const struct dns_record *records;
    size_t record_count;
    const struct dns_record *authority; /* one SOA, or NULL */
    const struct dns_record *additional;
    size_t additional_count;
};
/* Appends one message of at most max_bytes; what does not fit is cut at a record and TC is set.
 * Additional records are left out first, without TC. */
void dns_answer_write(struct buf *out, const struct dns_query *q, const struct dns_answer *a, size_t max_bytes);

/* ---- as a resolver ---- */
/* A query message for name with a given id: recursion desired, EDNS0 of 1,232 bytes. */
int dns_query_write(struct buf *out, uint16_t id, const char *name, uint16_t type) MUST_CHECK;
/* Does this answer belong to that query: id, QR, opcode, exactly the same question (case too)? */
bool dns_answers(struct str answer, struct str query);
/* Least TTL over all records, and the rcode; for caching. -E_SYNTAX. */
struct dns_summary {
    enum dns_rcode rcode;
    bool truncated;
    uint32_t ttl_s;
    size_t answers;
};
int dns_summary(struct str message, struct dns_summary *ret_summary) MUST_CHECK;
/* Addresses that follow one another under one name in an answer change places, by the seed. */
void dns_shuffle(char *message, size_t n, uint64_t seed);

/* ---- messages of any shape, entry by entry ---- */
struct dns_reader {
    struct str message;
    size_t at;
    uint16_t id, flags;
    unsigned questions, answers, authority, additional; /* that are still to be read */
};
struct dns_entry {
    char name[DNS_NAME_TEXT]; /* "" for the root, and for what is no name for us */
    uint16_t type, class;
    uint32_t ttl_s;  /* this and what follows: not of questions */
    struct str data;
    size_t data_at; /* in the message: names in data may lead back */
};
int dns_reader_open(struct str message, struct dns_reader *ret_reader) MUST_CHECK;
/* Questions first, then answers, authority, additional, as their counts say. 1, 0 at the end, -E_SYNTAX. */
int dns_reader_next(struct dns_reader *r, struct dns_entry *ret_entry) MUST_CHECK;

/* Parts of a message; whoever writes them writes the header. */
enum { DNS_RESPONSE = 0x8000, DNS_AUTHORITATIVE = 0x0400, DNS_TRUNCATED = 0x0200 };
void dns_header_write(struct buf *out, uint16_t id, unsigned flags, const unsigned counts[4]);
void dns_question_write(struct buf *out, const char *name, uint16_t type, uint16_t class);
void dns_record_write(struct buf *out, const struct dns_record *r); /* owner is not NULL */

/* Reads a possibly compressed name at *at; *at moves behind it. Pointers only lead backwards. */
int dns_name_read(struct str message, size_t *at, char ret_name[DNS_NAME_TEXT]) MUST_CHECK;
/* Moves over a name, whatever bytes it has. */
int dns_name_skip(struct str message, size_t *at) MUST_CHECK;

#endif
